using Storage.Block;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Lets a gateway drop the writes that wait for a volume's lock after their guest has given them up. Nobody fences a
/// gateway that does not hold the lock, so this could happen: a write waits at gateway A. Its guest loses A, repeats
/// the write at gateway B, and later overwrites the block. A gets the lock, and writes the old content.
/// </summary>
public static class LockWaiters
{
    /// <summary>For how long a write may still arrive from a connection that its client has given up. Linux pauses for
    /// up to two minutes before TCP repeats a packet.</summary>
    public static readonly TimeSpan LongestDelay = TimeSpan.FromMinutes(3);

    /// <summary>Ends the writes that wait for a lock which is not held.</summary>
    public static void Drop(VolumeLock exclusive)
    {
        if (exclusive.State is VolumeLockState.Waiting or VolumeLockState.Releasing)
        {
            exclusive.Tell(ResultCode.IoError, null);
        }
    }

    /// <summary>Names what is called when the lock was taken after the gateway was frozen or cut off for seconds.
    /// It gets the timestamp at which that ended, and who was known to have the volume open before. The header is
    /// fresh then, and no write has begun.</summary>
    public static void AfterStall(VolumeLock exclusive, Action<long, VolumeOpeners> check) =>
        exclusive.TakenAfterStall = (stall, _) => check(stall.End, stall.Before);

    /// <summary>The same, for a check that gets the start and the end of that time by the wall clock.</summary>
    public static void AfterStall(VolumeLock exclusive, Action<DateTimeOffset, DateTimeOffset> check) =>
        exclusive.TakenAfterStall = (stall, time) =>
            check(
                time.GetUtcNow() - time.GetElapsedTime(stall.Start),
                time.GetUtcNow() - time.GetElapsedTime(stall.End)
            );
}
