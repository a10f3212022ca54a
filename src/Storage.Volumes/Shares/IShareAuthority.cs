using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>The monitors' part in <see cref="ShareRecord"/>s. A store whose <see cref="Block.IVolumeAuthority"/> is not
/// also one of these changes no records.</summary>
public interface IShareAuthority
{
    /// <summary>Replaces a share's record, unless somebody else has changed it.</summary>
    /// <param name="volume">The volume's UUID.</param>
    /// <param name="before">The record that the caller has read; null for none.</param>
    /// <param name="after">The new record; null removes it. With the port 0, the monitors choose one.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Epoch of a map that has the new record, or the one that was in its way.</returns>
    ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    );
}
