using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts.Records;
using Storage.Reactor;
using Step = Storage.Contracts.Records.FreezeCallRecord.Types.Step;

namespace Storage.Services;

/// <summary>A hypervisor's part in freezes. It notes in the volumes of its guests where those run, and serves the calls
/// in its <see cref="FreezeMailbox"/> of each pool. It listens at no port, and keeps nothing across a restart.
/// </summary>
/// <param name="context">The agent's process.</param>
/// <param name="hypervisor">Its machine.</param>
/// <param name="name">Its name, which no other agent of the cluster has; it follows the rules for volumes.</param>
/// <param name="log">Takes a line for the log.</param>
public sealed class HypervisorAgent(ServiceContext context, IHypervisor hypervisor, string name, Action<string> log)
{
    private readonly GuestHolds _holds = new(hypervisor, context.Time, context.Freezes, log);
    private readonly Dictionary<long, Task> _listening = [];
    private readonly Dictionary<Guid, Task> _announcing = [];
    private readonly ChoreRunner _chores = new(context.Time, (line, failure) =>
        log(ServiceException.CodeOf(failure) == ErrorCode.Internal ? $"{line}: {failure}" : line)
    );
    private CancellationToken _stopping;

    private FreezeOptions Options => context.Freezes;

    private GuestAnnouncer Announcer => field ??= new(context, name, Listen);

    /// <summary>Serves until it is cancelled. Call it once, on the loop. Guests that are frozen then are thawed by
    /// their own processes.</summary>
    /// <exception cref="ServiceException">The name is not allowed.</exception>
    public Task RunAsync(CancellationToken cancellation)
    {
        if (!VolumeName.IsValidPart(name))
        {
            throw new ServiceException(ErrorCode.Invalid, "an agent is named by the same rules as a volume");
        }

        _stopping = cancellation;
        log($"agent {name} freezes this machine's guests on request");
        return _chores.RepeatAsync("the listing of the guests", Options.Survey, SurveyAsync, cancellation, true);
    }

    // It waits for nothing in the cluster, so that guests are thawed while that is down.
    private async Task SurveyAsync()
    {
        _holds.KillOverdue();
        HostedGuest[] running = [.. (await hypervisor.ListAsync(null, _stopping)).Where(guest => guest.IsRunning)];
        Array.ForEach(running, _holds.Recover);
        Announcer.KeepOnly(running.Select(guest => guest.Uuid));
        foreach (Guid ended in _announcing.Where(one => one.Value.IsCompleted).Select(one => one.Key).ToArray())
        {
            _announcing.Remove(ended);
        }

        foreach (HostedGuest guest in running.Where(one => !_announcing.ContainsKey(one.Uuid) && Announcer.IsDue(one)))
        {
            if (context.Client.Map?.Level >= FormatLevel.Freezes)
            {
                _announcing[guest.Uuid] = Start($"the noting of guest {guest.Name}", cancellation =>
                    Announcer.AnnounceAsync(guest, cancellation)
                );
            }
        }
    }

    private Task Start(string what, Func<CancellationToken, Task> work)
    {
        Task task = _chores.TryAsync(what, _stopping, async () =>
        {
            using var patience = new CancellationTokenSource(Options.LongestCall, context.Time);
            using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(_stopping, patience.Token);
            await work(giveUp.Token);
        });
        task.Watch();
        return task;
    }

    private void Listen(long pool)
    {
        if (_listening.ContainsKey(pool))
        {
            return;
        }

        var mailbox = new FreezeMailbox(context.Store, Options, pool, name);
        var calls = new Dictionary<string, (Task Serving, long Seen)>();
        ObjectWatch? watch = null;
        _listening[pool] = _chores.RepeatAsync(
            $"the reading of the calls in pool {pool}",
            () => watch is null ? Options.Survey / 3 : Options.Poll,
            async () =>
            {
                if (watch is not { IsQuiet: true })
                {
                    (ObjectWatch next, watch) = (new ObjectWatch(), null);
                    await TakeCallsAsync(mailbox, await mailbox.ListAsync(next, _stopping), calls);
                    watch = next;
                }
            },
            _stopping,
            beginsAtOnce: true
        );
        _listening[pool].Watch();
    }

    private async Task TakeCallsAsync(
        FreezeMailbox mailbox,
        Dictionary<string, FreezeCallRecord> stored,
        Dictionary<string, (Task Serving, long Seen)> known
    )
    {
        foreach (string gone in known.Keys.Except(stored.Keys).ToArray())
        {
            known.Remove(gone);
        }

        foreach ((string key, FreezeCallRecord call) in stored)
        {
            if (!known.TryGetValue(key, out (Task Serving, long Seen) taken))
            {
                Task serving = Start("a freeze", cancellation => ServeAsync(mailbox, key, call, cancellation));
                known[key] = (serving, context.Time.GetTimestamp());
            }
            else if (taken.Serving.IsCompleted && context.Time.GetElapsedTime(taken.Seen) > Options.LongestCall)
            {
                await mailbox.RemoveAsync(key, _stopping); // its caller has died
            }
        }
    }

    private async Task ServeAsync(
        FreezeMailbox mailbox,
        string key,
        FreezeCallRecord call,
        CancellationToken cancellation
    )
    {
        var answer = new FreezeAnswer(mailbox, key, call, cancellation);
        if (call.Step != Step.Asked || !Guid.TryParse(call.Guest?.Uuid, out Guid guest))
        {
            await answer.FailAsync($"the hypervisor's agent was restarted, or two agents have the name {name}");
        }
        else if (await answer.TryMoveAsync(Step.Queued))
        {
            try
            {
                await _holds.InTurnAsync(guest, () => ServeInTurnAsync(answer, guest, cancellation), cancellation);
            }
            catch (IOException e)
            {
                await answer.FailAsync($"the agent of hypervisor {name} has failed: {e.Message}");
                throw;
            }
        }
    }

    private async Task ServeInTurnAsync(FreezeAnswer answer, Guid uuid, CancellationToken cancellation)
    {
        if (await hypervisor.ListAsync(uuid, cancellation) is not [var guest])
        {
            await answer.TryMoveAsync(Step.Absent);
            return;
        }

        // The right to write this mailbox is the right to the volumes of its pool, and to no others.
        (GuestRecord note, List<VolumeInfo> disks) = await Announcer.AnnounceAsync(guest, cancellation);
        if (!disks.Exists(disk => disk.PoolId == answer.Pool && disk.Uuid.ToString() == answer.Call.Volume))
        {
            await answer.TryMoveAsync(Step.Absent);
        }
        else if (!guest.IsRunning)
        {
            await answer.FailAsync("the guest is paused");
        }
        else if (!note.Equals(answer.Call.Guest))
        {
            await answer.TryMoveAsync(Step.Outdated);
        }
        else if (await answer.TryConfirmAsync(context.Time, Options.Answer))
        {
            string? failure = _holds.TryFreeze(uuid) is { } process
                ? await answer.HoldAsync(process)
                : "an earlier freeze of the guest is still being undone";
            log($"guest {note.Name} " + (failure is null ? "was frozen and thawed" : $"was not frozen: {failure}"));
            await (failure is null ? answer.TryMoveAsync(Step.Held) : answer.FailAsync(failure));
        }
    }
}
