using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The cluster's targets, as a gateway sees them. Called on the gateway's loop, where it also calls back.
/// Names are given as hosts sent them: any text is safe, and the directory folds the case of iSCSI names.</summary>
public interface ITargetDirectory
{
    /// <summary>Finds a target. The caller still has to ask <see cref="Target.FindHost"/>.</summary>
    /// <returns>Null if there is none of this name and protocol that this gateway may serve.</returns>
    /// <exception cref="IOException">The cluster cannot tell now. The host should try again later.</exception>
    ValueTask<Target?> FindAsync(TargetProtocol protocol, string targetName, CancellationToken cancellation);

    /// <summary>Lists the targets that allow a host, ordered by name.</summary>
    /// <exception cref="IOException">The cluster cannot tell now. The host should try again later.</exception>
    ValueTask<IReadOnlyList<Target>> DiscoverAsync(
        TargetProtocol protocol,
        string hostName,
        CancellationToken cancellation
    );

    /// <summary>Follows a target on behalf of a connected host, until the result is disposed of.</summary>
    /// <param name="target">The target as it was found.</param>
    /// <param name="changed">Called within about two seconds of each change, with the target as it is now, or with null
    /// if it is gone. It is never called from within this method.</param>
    IDisposable Watch(Target target, Action<Target?> changed);

    /// <summary>Follows what <see cref="DiscoverAsync"/> answers to a host, until the result is disposed of.</summary>
    /// <param name="protocol">The host's protocol.</param>
    /// <param name="hostName">The host's name.</param>
    /// <param name="changed">Called some seconds after a target has come or gone.</param>
    IDisposable WatchDiscovery(TargetProtocol protocol, string hostName, Action changed);
}
