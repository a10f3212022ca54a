using Storage.Block;

namespace Storage.Volumes;

/// <summary>
/// Lets one command at a time change the key slots of an encrypted volume, while guests go on writing. It excludes a
/// <see cref="MaintenanceLock"/> as well: a rollback between two writes of a key command would leave a header whose
/// slots hold other keys. The header's attribute <c>key_lock</c> holds a <see cref="VolumeLockRecord"/>. The holder's
/// writes name its number, and whoever takes the lock from a silent holder fences that number first.
/// </summary>
internal sealed class KeySlotLock
{
    /// <summary>The attribute of the volume's header object; missing while nobody holds the lock.</summary>
    public const string Attribute = "key_lock";

    private readonly VolumeLockSteps _steps;
    private VolumeLockRecord _record;

    private KeySlotLock(VolumeLockSteps steps, VolumeLockRecord record)
    {
        _steps = steps;
        _record = record;
    }

    /// <summary>The number that its writes name.</summary>
    public ulong Owner => _record.Owner;

    /// <summary>Takes the lock. It waits for another key command, which holds the lock for a few writes only.</summary>
    /// <exception cref="VolumeException">The volume is gone, or a command that is alive changes it as a
    /// whole.</exception>
    public static async ValueTask<KeySlotLock> TakeAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        var steps = new VolumeLockSteps(store.Client, volume);
        ulong owner = store.Tags.NewOwner(volume);
        long now = store.Time.GetUtcNow().ToUnixTimeMilliseconds();
        var mine = new VolumeLockRecord(owner, 1, now, $"storage key command {owner:x}");
        while (true)
        {
            VolumeLockRecord? held = (
                await store.Openers.WaitForCommandAsync(steps, volume.Name, cancellation)
            ).KeyLock;

            // This step is not given up, because nobody would release a lock that it has taken unseen.
            if (held == mine || (held is null && await steps.TryReplaceKeyLockAsync(null, mine, default)))
            {
                return new KeySlotLock(steps, mine);
            }

            if (held is not null)
            {
                await WaitForAsync(
                    steps,
                    held,
                    store.Authority,
                    store.Time,
                    store.LockTimes,
                    store.Waiting,
                    cancellation
                );
            }
        }
    }

    /// <summary>Waits until a holder has given the lock up, or takes it from one that shows no sign of life.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public static async ValueTask WaitForAsync(
        VolumeLockSteps steps,
        VolumeLockRecord holder,
        IVolumeAuthority authority,
        TimeProvider time,
        VolumeLockTimes times,
        Action<string>? notice,
        CancellationToken cancellation
    )
    {
        long began = time.GetTimestamp();
        while ((await steps.ReadAsync(cancellation)).KeyLock is { } held && held.Owner == holder.Owner)
        {
            if (steps.SeemsDead(held, time, times.Patience))
            {
                await steps.FenceAsync(authority, held, cancellation);
                await steps.TryReplaceKeyLockAsync(held, null, cancellation);
                continue;
            }

            if (notice is not null && time.GetElapsedTime(began) > times.Poll * 2)
            {
                notice($"waiting up to {times.Patience.TotalSeconds:0} s for a sign of life of {held.Holder}");
                notice = null;
            }

            await Task.Delay(OpenerCalls.s_glance, time, cancellation);
        }
    }

    /// <summary>Shows that the holder is alive, and makes sure that it still holds the lock. To be called before each
    /// write, because a fence does not last for ever, and a suspended process may wake up after it.</summary>
    /// <returns>False if the lock was taken away.</returns>
    public async ValueTask<bool> TryRenewAsync()
    {
        VolumeLockRecord next = _record with { Renewals = _record.Renewals + 1 };
        if (
            !await _steps.TryReplaceKeyLockAsync(_record, next, default)
            && (await _steps.ReadAsync(default)).KeyLock != next // an OSD may have carried the step out twice
        )
        {
            return false;
        }

        _record = next;
        return true;
    }

    /// <summary>Gives the lock up, if it is still there. No write of the holder is under way.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask ReleaseAsync() => await _steps.TryReplaceKeyLockAsync(_record, null, default);
}
