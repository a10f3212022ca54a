namespace Storage.Services;

/// <summary>
/// Freezes one guest, and thaws it again whatever happens to the agent, its caller or the cluster. It runs in a process
/// of its own, needs no cluster, and makes its calls one after the other, so no thaw can overtake its freeze. Only one
/// runs for a guest at a time.
/// <para>It marks the guest before the freeze, and removes the mark after the thaw. If this process dies, or the guest
/// migrates, the agent that finds the mark starts another one to thaw. A frozen guest without a mark is somebody
/// else's, and is left alone.</para>
/// </summary>
/// <param name="guest">The guest.</param>
/// <param name="time">The clock.</param>
/// <param name="options">The time limits.</param>
/// <param name="log">Takes a line for the log.</param>
public sealed class GuestHold(IGuestControl guest, TimeProvider time, FreezeOptions options, Action<string> log)
{
    // What is left to undo.
    private enum Debt
    {
        None,
        Mark,
        Freeze,

        /// <summary>A freeze that has had no answer, and may take effect later.</summary>
        UnansweredFreeze,
    }

    private Debt _debt;

    /// <summary>Freezes, holds and thaws the guest. It returns when the guest is thawed or has left.</summary>
    /// <param name="mark">Tells this freeze from all others.</param>
    /// <param name="release">Gives true when the agent asks for the thaw, and false when the agent is gone.</param>
    /// <param name="frozen">Told the value of <see cref="IHoldProcess.Frozen"/>.</param>
    /// <param name="thawed">Told the value of <see cref="IHoldProcess.Thawed"/>.</param>
    public async Task RunAsync(string mark, Task<bool> release, Action<string?> frozen, Action<string?> thawed)
    {
        (int count, string? failure) = await TryFreezeAsync(mark, release);
        frozen(failure);
        if (failure is null)
        {
            await Task.WhenAny(release, Task.Delay(options.LongestHold, time));
            string? early =
                !release.IsCompleted ? $"the guest was thawed after the limit of {options.LongestHold.TotalSeconds:0} s"
                : await release ? null
                : "the hypervisor's agent has ended";
            string? broken = await TryThawAsync(mark, count);
            failure = early ?? broken;
        }

        thawed(failure);
        await UndoAsync();
    }

    /// <summary>Undoes the freeze of a process that has died or lies at another hypervisor, if the guest has its mark.
    /// It returns when the guest is thawed or has left.</summary>
    public Task RecoverAsync()
    {
        _debt = Debt.UnansweredFreeze;
        return UndoAsync();
    }

    private async Task<(int Count, string? Failure)> TryFreezeAsync(string mark, Task release)
    {
        try
        {
            if (await FindObstacleAsync(release) is { } obstacle)
            {
                return (0, obstacle);
            }

            _debt = Debt.Mark;
            await guest.SetMarkAsync(mark);
            if (release.IsCompleted)
            {
                return (0, "the call has ended before the freeze");
            }

            _debt = Debt.UnansweredFreeze;
            int count = await guest.FreezeAsync();
            _debt = Debt.Freeze;
            return (count, count > 0 ? null : "the guest agent has found no file system that it can freeze");
        }
        catch (GuestControlException e)
        {
            _debt = _debt == Debt.UnansweredFreeze && e.IsRefusal ? Debt.Mark : _debt;
            return (0, e.Message);
        }
    }

    // Another program's freeze usually ends within seconds.
    private async Task<string?> FindObstacleAsync(Task release)
    {
        for (long began = time.GetTimestamp(); ; await Task.Delay(options.Survey / 3, time))
        {
            string? obstacle =
                await guest.ReadMarkAsync() is not null ? "an earlier freeze of the guest is still being undone"
                : await guest.IsBusyAsync() ? "the guest is being migrated or saved"
                : null;
            if (obstacle is not null || !await guest.IsFrozenAsync())
            {
                return obstacle;
            }

            if (release.IsCompleted || time.GetElapsedTime(began) >= options.Answer)
            {
                return "another program has frozen the guest, and may thaw it at any time";
            }
        }
    }

    // A guest that has rebooted says that it is thawed, and one that was started again has lost the mark.
    private async Task<string?> TryThawAsync(string mark, int count)
    {
        try
        {
            if (await guest.ReadMarkAsync() != mark)
            {
                _debt = Debt.None;
                return "the guest has stopped or migrated during the freeze";
            }

            int thawed = await guest.IsFrozenAsync() ? await guest.ThawAsync() : 0;
            _debt = Debt.Mark;
            return thawed >= count
                ? null
                : "the guest has rebooted, or another program has thawed it, during the freeze";
        }
        catch (GuestControlException e)
        {
            return $"the thaw has failed, and is tried again: {e.Message}";
        }
    }

    // A guest agent serves its calls in order. So once it answers, a freeze that has reached it is over, and only one
    // that still waits in the hypervisor can follow.
    private async Task UndoAsync()
    {
        long? firstThawed = null;
        string? lastFailure = null;
        for (; _debt != Debt.None; await Task.Delay(_debt == Debt.None ? TimeSpan.Zero : options.Survey / 3, time))
        {
            try
            {
                if (await guest.ReadMarkAsync() is null)
                {
                    return;
                }

                if (_debt != Debt.Mark && await guest.IsFrozenAsync())
                {
                    _debt = Debt.Freeze;
                    log($"thawed {await guest.ThawAsync()} file systems");
                }
                else if (
                    _debt == Debt.UnansweredFreeze
                    && time.GetElapsedTime(firstThawed ??= time.GetTimestamp()) < options.LateFreeze
                )
                {
                    continue;
                }

                _debt = Debt.Mark;
                await guest.SetMarkAsync(null);
                _debt = Debt.None;
            }
            catch (GuestControlException e)
            {
                if (lastFailure != e.Message)
                {
                    log($"{(_debt == Debt.Mark ? "it keeps its mark" : "it may still be frozen")}: {e.Message}");
                }

                lastFailure = e.Message;
            }
        }
    }
}
