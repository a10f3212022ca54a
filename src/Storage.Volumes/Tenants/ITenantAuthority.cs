using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>The monitors' part in keeping namespaces apart (<see cref="VolumeTenants"/>). A store whose
/// <see cref="Block.IVolumeAuthority"/> is not also one of these gives no tags to namespaces. Requests may be repeated
/// after a lost answer.</summary>
internal interface ITenantAuthority
{
    /// <summary>Gives a namespace a tag, unless it has one.</summary>
    /// <returns>Epoch of a map that has the tag; <see cref="Epoch.None"/> if the cluster has
    /// <see cref="VolumeTenants.MostTags"/> already.</returns>
    ValueTask<Epoch> CreateTagAsync(long pool, string name, CancellationToken cancellation);

    /// <summary>Takes a volume and some of its snapshots away from the namespace whose tag it has.</summary>
    /// <returns>Epoch of a map that says so.</returns>
    ValueTask<Epoch> ReleaseAsync(
        long pool,
        ulong volume,
        IEnumerable<ulong> snapshots,
        CancellationToken cancellation
    );

    /// <summary>Ends the capabilities that name a namespace, and notes that its name is given up.</summary>
    /// <returns>Epoch of a map that says so.</returns>
    ValueTask<Epoch> RetireAsync(long pool, string name, CancellationToken cancellation);

    /// <summary>Takes a released volume that is gone off the map.</summary>
    ValueTask ForgetAsync(long pool, ulong volume, CancellationToken cancellation);
}
