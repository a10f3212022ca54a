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
    /// <summary>Ends the writes that wait for a lock which is not held.</summary>
    public static void Drop(VolumeLock exclusive)
    {
        if (exclusive.State is VolumeLockState.Waiting or VolumeLockState.Releasing)
        {
            exclusive.Tell(ResultCode.IoError, null);
        }
    }

    /// <summary>Names what is called when the lock was taken after the gateway was frozen or cut off for seconds.
    /// It gets the start and the end of that time. The header is fresh then, and no write has begun.</summary>
    public static void AfterStall(VolumeLock exclusive, Action<DateTimeOffset, DateTimeOffset> check) =>
        exclusive.TakenAfterStall = check;
}
