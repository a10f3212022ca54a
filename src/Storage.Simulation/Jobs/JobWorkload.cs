using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Jobs;

/// <summary>
/// A user who asks for rollbacks, copies, flattens, moves and restores in place, through commands and gateways that are
/// killed or paused after any step. While a job is unfinished, the user cancels it, gives rival commands, and lets a
/// guest write. When it has ended, every volume must hold what the model says. A <see cref="ScheduledDisk"/> and a
/// <see cref="DiscardedDisk"/> are checked beside that.
/// </summary>
internal sealed class JobWorkload : Workload
{
    /// <summary>The pool to which volumes move.</summary>
    public const string OtherPool = "other";

    private readonly SimulatedCluster _cluster;
    private readonly JobProcesses _processes;
    private readonly Dictionary<string, long[]> _snapshots = [];
    private readonly List<Task> _submitters = [];
    private readonly HashSet<string> _earlierJobs = [];
    private ModelDisk _disk = null!;
    private int _round;

    public JobWorkload(SimulatedCluster cluster, NodeLoop loop, IObjectClient client, Random random)
        : base(loop, random) =>
        (_cluster, _processes) = (cluster, new JobProcesses(cluster, client, loop.TimeProvider, random));

    private JobService Jobs => _processes.Steady.Jobs;

    protected override async Task LaneAsync()
    {
        _disk = await ModelDisk.CreateAsync(_processes, new VolumeName(SimulatedCluster.PoolName, "disk"));
        foreach (string snapshot in (string[])["one", "two"])
        {
            await _disk.WriteAsync(Draws);
            await _disk.WriteAsync(Draws);
            await _processes.InsistAsync(store => store.CreateSnapshotAsync(_disk.Name with { Snapshot = snapshot }));
            _snapshots[snapshot] = [.. _disk.Content];
        }

        ScheduledDisk? scheduled = Draws.Next(3) == 0 ? await ScheduledDisk.CreateAsync(_processes, Draws) : null;
        DiscardedDisk? discarded = Draws.Next(3) == 0 ? await DiscardedDisk.CreateAsync(_processes, Draws) : null;
        Task gateways = _processes.StartGateways();
        TimeSpan end = Loop.TrueNow + _cluster.Scenario.Duration;
        for (; (Loop.TrueNow < end || _round == 0) && !gateways.IsCompleted; _round++)
        {
            await _disk.WriteAsync(Draws);
            await (scheduled?.WriteAsync(Draws) ?? Task.CompletedTask);
            await (discarded?.PurgeAsync(_cluster.Coverage) ?? Task.CompletedTask);
            await (
                Draws.Next(10) switch
                {
                    < 3 => RollBackAsync(),
                    < 6 => CopyAsync(),
                    6 => FlattenAsync(),
                    7 => MoveAsync(),
                    _ => OverwriteAsync(),
                }
            );
        }

        _processes.IsCalm = true;
        await (gateways.IsCompleted ? gateways : scheduled?.CheckAsync(_cluster.Coverage) ?? Task.CompletedTask);
        await _processes.EndAsync();
        await _disk.ExpectAsync("in the end");
        await RemoveAsync(_disk.Name);
        await (scheduled is null ? Task.CompletedTask : RemoveAsync(scheduled.Name));
        if (discarded is not null)
        {
            await discarded.CheckAsync();
            await RemoveAsync(discarded.Name);
        }
    }

    private static void Expect(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new SimulationFailedException(otherwise);
        }
    }

    private async Task RollBackAsync()
    {
        (string wanted, string other) = Draws.Next(2) == 0 ? ("one", "two") : ("two", "one");
        var request = new RollBackVolumeRequest { Snapshot = $"{_disk.Name}@{wanted}", RequestId = $"round {_round}" };
        await SubmitAsync(all => all.Rollback, request);
        bool hasWritten = false;
        if ((await FindAsync(_disk.Name))!.IsIdle)
        {
            await _disk.ExpectAsync("after the request for a rollback", _disk.Content, _snapshots[wanted]);
            await _disk.WriteAsync(Draws);
            hasWritten = true;
        }
        else if (Draws.Next(3) == 0)
        {
            await RollBackDirectlyAsync(other);
            await _disk.WriteAsync(Draws);
            hasWritten = true;
            _cluster.Coverage.Count("job.rollback_replaced");
        }

        Job? job = await SettleAsync();
        if (job?.State == JobStates.Succeeded)
        {
            Job again = await _processes.InsistAsync<Job>(_ =>
                new(Jobs.StartAsync(_processes.Steady.Rollback, request, Caller.Self, default))
            );
            Expect(again.Id == job.Id, $"the request of job {job.Id} has started job {again.Id} too");
            _disk.Content = hasWritten ? _disk.Content : [.. _snapshots[wanted]];
            Expect((await FindAsync(_disk.Name))!.IsIdle, $"job {job.Id} has succeeded, and its volume is closed");
        }
        else if (!hasWritten)
        {
            await RollBackDirectlyAsync(wanted);
        }

        await _disk.ExpectAsync("after the job of a rollback has ended");
    }

    private async Task RollBackDirectlyAsync(string snapshot)
    {
        await _processes.InsistAsync(store => store.RollBackAsync(_disk.Name with { Snapshot = snapshot }));
        _disk.Content = [.. _snapshots[snapshot]];
    }

    // A bucket is beyond the simulator, so the steps of that job are taken here.
    private async Task OverwriteAsync()
    {
        long[] wanted = _snapshots[Draws.Next(2) == 0 ? "one" : "two"];
        var backup = new ModelBackup($"round {_round}", wanted);
        VolumeInfo volume = (await FindAsync(_disk.Name))!;
        string snapshot = new VolumeOverwrite(_processes.Steady.Context.Store).NameSnapshot([volume]);
        try
        {
            await TakeStepsAsync(_processes.NewCommand().Context.Store);
        }
        catch (Exception e) when (e is ObjectDisposedException || JobProcesses.IsExpected(e))
        {
            _cluster.Coverage.Count("job.restore_cut_off");
        }

        VolumeInfo left = (await FindAsync(_disk.Name))!;
        if (left.IsImporting && Draws.Next(2) == 0)
        {
            await _processes.InsistAsync(store => store.RollBackAsync(_disk.Name with { Snapshot = snapshot }));
        }
        else if (left.IsImporting || VolumeOverwrite.HasEnded(left, snapshot))
        {
            await _processes.InsistAsync(async store =>
                VolumeOverwrite.HasEnded(await store.GetAsync(_disk.Name), snapshot) || await TakeStepsAsync(store)
            );
            Expect(
                (await _disk.ReadAsync(snapshot)).SequenceEqual(_disk.Content),
                $"{snapshot} lacks what was replaced"
            );
            _disk.Content = [.. wanted];
        }

        await _disk.ExpectAsync("after a restore in place");
        await _processes.InsistAsync(async store =>
        {
            if ((await store.GetAsync(_disk.Name)).Snapshots.Find(snapshot) is not null)
            {
                await store.RemoveSnapshotAsync(_disk.Name with { Snapshot = snapshot });
            }

            return true;
        });

        async ValueTask<bool> TakeStepsAsync(VolumeStore store)
        {
            var overwrite = new VolumeOverwrite(store);
            return await overwrite.BeginAsync(volume, backup, snapshot, default) == snapshot
                && await overwrite.TryFillAsync(volume, backup, snapshot, default)
                && await overwrite.TryOpenAsync(volume, backup, snapshot, _ => { }, default);
        }
    }

    private async Task CopyAsync()
    {
        var copy = new ModelDisk(_processes, NewName("copy", Draws.Next(2) == 0), _disk.Content);
        bool isLive = Draws.Next(3) > 0;
        var request = new CopyVolumeRequest
        {
            Volume = _disk.Name + (isLive ? "" : "@two"),
            Target = copy.Name.ToString(),
            WithSnapshots = Draws.Next(3) == 0,
        };
        await SubmitAsync(all => all.Copy, request);
        await _disk.WriteAsync(Draws);
        long[][] allowed = isLive ? [copy.Content, [.. _disk.Content]] : [_snapshots["two"]];
        bool isReplaced = Draws.Next(4) == 0 && await FindAsync(copy.Name) is not null;
        if (isReplaced)
        {
            await RemoveAsync(copy.Name);
            copy = await ModelDisk.CreateAsync(_processes, copy.Name);
            _cluster.Coverage.Count("job.copy_replaced");
        }

        if (await FindAsync(copy.Name) is { IsIdle: true, IsRemoving: false })
        {
            await copy.ExpectAsync("when it could be opened", isReplaced ? [] : allowed);
            await copy.WriteAsync(Draws);
            allowed = [];
        }

        Job? job = await SettleAsync();
        VolumeInfo? made = await FindAsync(copy.Name);
        if (made is { IsIdle: true, IsRemoving: false })
        {
            await copy.ExpectAsync("after the job of a copy has ended", allowed);
            Expect(
                isReplaced || !request.WithSnapshots || (await copy.ReadAsync("one")).SequenceEqual(_snapshots["one"]),
                $"the snapshot of {copy.Name} differs from its source's"
            );
        }
        else
        {
            Expect(!isReplaced, $"a job has removed {copy.Name}, which was not its copy");
            Expect(job?.State != JobStates.Succeeded, $"a job has succeeded, and {copy.Name} is not whole");
        }

        await RemoveAsync(copy.Name);
        Expect((await FindAsync(_disk.Name))!.Snapshots.Visible.Count == 2, "a copy has left a snapshot of its source");
    }

    private async Task FlattenAsync()
    {
        var clone = new ModelDisk(_processes, NewName("clone", false), _snapshots["two"]);
        await _processes.InsistAsync(store =>
            store.Clones.CloneAsync(_disk.Name with { Snapshot = "two" }, clone.Name, default)
        );
        await SubmitAsync(all => all.Flatten, new FlattenVolumeRequest { Volume = clone.Name.ToString() });
        await clone.WriteAsync(Draws);
        Job? job = await SettleAsync();
        await clone.ExpectAsync("after the job of a flatten has ended");
        Expect(
            job?.State != JobStates.Succeeded || (await FindAsync(clone.Name))!.Parent is null,
            $"a job has succeeded, and {clone.Name} still has its parent"
        );
        await RemoveAsync(clone.Name);
    }

    private async Task MoveAsync()
    {
        ModelDisk moving = await ModelDisk.CreateAsync(_processes, NewName("moving", false));
        await moving.WriteAsync(Draws);
        VolumeName target = NewName("moved", true);
        await SubmitAsync(
            all => all.Move,
            new MoveVolumeRequest { Volume = moving.Name.ToString(), Target = target.ToString() }
        );
        if (await FindAsync(target) is not null)
        {
            await moving.WriteAsync(Draws);
        }

        Job? job = await SettleAsync();
        await moving.ExpectAsync("after the job of a move has ended");
        Expect(
            job?.State != JobStates.Succeeded || await FindAsync(target) is { Parent: null },
            $"a job has succeeded, and {target} lacks its data"
        );
        await _processes.InsistAsync(store => store.Mover.MoveAsync(moving.Name, target));
        await RemoveAsync(moving.Name);
        await RemoveAsync(target);
    }

    private VolumeName NewName(string what, bool inOtherPool) =>
        new(inOtherPool ? OtherPool : SimulatedCluster.PoolName, $"{what}{_round}");

    // Returns when no request can begin the work any more: each has ended, or its job has.
    private async Task SubmitAsync<TRequest, TState>(
        Func<ClusterServices, JobKind<TRequest, TState>> kind,
        TRequest request
    )
        where TRequest : class, IMessage<TRequest>, new()
        where TState : class, IMessage<TState>, new()
    {
        do
        {
            await Task.WhenAll(_submitters);
            int way = Draws.Next(4);
            if (way > 0 && Draws.Next(3) == 0)
            {
                _processes.HoldGateways();
            }

            ClusterServices at = way == 0 ? _processes.AnyGateway() : _processes.NewCommand();
            Task asking = AskAsync(
                way < 2
                    ? at.Jobs.StartAsync(kind(at), request, Caller.Self, default)
                    : at.Jobs.RunAsync(kind(at), request, Caller.Self, default)
            );
            _submitters.Add(asking);

            // A paused command whose job has ended elsewhere must do no harm when it wakes.
            while (await Task.WhenAny(asking, Task.Delay(TimeSpan.FromSeconds(0.3), Loop.TimeProvider)) != asking)
            {
                if (_submitters.Count == 1 && await ListNewAsync() is [{ Done: true }])
                {
                    _cluster.Coverage.Count("job.ended_before_its_command");
                    return;
                }
            }
        } while (Draws.Next(4) == 0);

        if (Draws.Next(5) == 0 && (await ListNewAsync()).Find(job => !job.Done) is { } unfinished)
        {
            _submitters.Add(
                AskAsync(_processes.NewCommand().Jobs.CancelAsync(new() { Id = unfinished.Id }, Caller.Self, default))
            );
        }
    }

    private async Task AskAsync(Task request)
    {
        try
        {
            await request;
        }
        catch (Exception e) when (JobProcesses.IsExpected(e))
        {
            _cluster.Coverage.Count(e is ObjectDisposedException ? "volume.command_died" : "volume.step_refused");
        }
    }

    // Waits until the round's jobs have ended, and returns the one that has succeeded, or else any.
    private async Task<Job?> SettleAsync()
    {
        await Task.WhenAll(_submitters);
        _submitters.Clear();
        List<Job> jobs;
        while ((jobs = await ListNewAsync()).Exists(job => !job.Done))
        {
            await Task.Delay(TimeSpan.FromSeconds(0.1), Loop.TimeProvider);
        }

        foreach (Job job in jobs)
        {
            Expect(job.Error?.Code is not ("INTERNAL" or "DAMAGED"), $"job {job.Id} has failed: {job.Error}");
            _cluster.Coverage.Count($"job.{job.Kind}_{job.State}");
            _earlierJobs.Add(job.Id);
        }

        return jobs.Find(job => job.State == JobStates.Succeeded) ?? jobs.FirstOrDefault();
    }

    private Task<List<Job>> ListNewAsync() =>
        _processes.InsistAsync<List<Job>>(async _ =>
            [
                .. (await Jobs.ListAsync(new() { PageSize = Pages.Largest }, Caller.Self, default)).Jobs.Where(job =>
                    !_earlierJobs.Contains(job.Id)
                ),
            ]
        );

    private Task<VolumeInfo?> FindAsync(VolumeName name) =>
        _processes.InsistAsync<VolumeInfo?>(store => new(store.GetAsync(name).OrNullAsync()));

    private Task<VolumeRemovalResult> RemoveAsync(VolumeName name)
    {
        var request = new RemoveVolumeRequest
        {
            Volume = name.ToString(),
            Now = true,
            WithSnapshots = true,
        };
        return _processes.InsistAsync<VolumeRemovalResult>(_ =>
            new(_processes.Steady.Volumes.RemoveAsync(request, Caller.Self, default))
        );
    }
}
