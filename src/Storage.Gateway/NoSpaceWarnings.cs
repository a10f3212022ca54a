using Storage.Block;

namespace Storage.Gateway;

/// <summary>Says in the gateway's log why a guest's write has found no space, and what to do. A block protocol can tell
/// the guest only an error code. There is one line a minute for each pool at most.</summary>
internal sealed class NoSpaceWarnings(VolumeStore store, Action<string> warn)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<long, long> _warnedAt = [];

    public void OnRefused(VolumeInfo volume)
    {
        if (_warnedAt.TryGetValue(volume.PoolId, out long last) && store.Time.GetElapsedTime(last) < s_interval)
        {
            return;
        }

        _warnedAt[volume.PoolId] = store.Time.GetTimestamp();
        string cause = store.Client.Map?.FindPool(volume.PoolId) is { IsFull: true } pool
            ? $"its pool is at its quota. Raise that with 'storage pool set {pool.Name} quota_bytes SIZE'"
            : "an OSD is full ('storage health --detail'). Add OSDs";
        warn(
            $"a write to volume {volume.Name} has found no space, because {cause}, or remove snapshots or volumes. "
                + "If the guest's file system has shut down, mount it again after that"
        );
    }
}
