using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Jobs;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Freezes;

/// <summary>
/// A guest with two disks, which commands and a schedule of its pool have frozen for snapshots. The commands, the
/// gateways, the hypervisors' agents and the processes that hold a freeze are killed or paused after any step, while
/// the guest reboots and migrates. A snapshot that is marked as frozen must hold what a freeze has flushed, on both
/// disks. The guest must be thawed again, and another program's freeze must be left alone.
/// </summary>
internal sealed class FreezeWorkload : Workload
{
    private const string Schedule = SimulatedCluster.PoolName + "/all";

    private readonly SimulatedCluster _cluster;
    private readonly JobProcesses _processes;
    private readonly Dictionary<string, ModelDisk> _disks = [];
    private SimulatedGuest _guest = null!;
    private SimulatedHypervisor[] _hypervisors = [];
    private bool _isOver;
    private int _snapshots;

    public FreezeWorkload(SimulatedCluster cluster, NodeLoop loop, IObjectClient client, Random random)
        : base(loop, random) =>
        (_cluster, _processes) = (cluster, new JobProcesses(cluster, client, loop.TimeProvider, random));

    private ClusterServices User => _processes.Steady;

    protected override async Task LaneAsync()
    {
        await CreateGuestAsync();
        Task agents = Task.WhenAll(_hypervisors.Select(RunAgentsAsync));
        Task gateways = _processes.StartGateways();
        await FreezeForAnotherProgramAsync();
        bool isScheduled = Draws.Next(2) == 0;
        if (isScheduled)
        {
            var request = new CreateScheduleRequest
            {
                Schedule = Schedule,
                All = SimulatedCluster.PoolName,
                EverySeconds = 2,
                Keep = new BackupRetention { Last = 3 },
                Freeze = true,
            };
            await User.Schedules.CreateAsync(request, Caller.Self, default);
        }

        for (TimeSpan end = Loop.TrueNow + _cluster.Scenario.Duration; Loop.TrueNow < end && !gateways.IsCompleted; )
        {
            await Task.WhenAll(AskAsync(), Draws.Next(3) == 0 ? AskAsync() : Task.CompletedTask, DisturbAsync());
        }

        // The run fails with calls without an answer if one of these waits does not end.
        _processes.IsCalm = true;
        while (!await AskAsync()) { }

        if (isScheduled)
        {
            string before = (await GetScheduleAsync()).LastRun;
            while (await GetScheduleAsync() is var now && (now.LastRun == before || now.HasNotFrozen))
            {
                await PauseAsync(SimulatedHypervisor.Quick.Survey);
            }

            await User.Schedules.RemoveAsync(new() { Schedule = Schedule }, Caller.Self, default);
        }

        await _processes.EndAsync();
        while (_guest.IsFrozen || _guest.Mark is not null)
        {
            await PauseAsync(SimulatedHypervisor.Quick.Survey);
        }

        _isOver = true;
        await agents;
        await Task.WhenAll(_hypervisors.SelectMany(machine => machine.Holds).Select(hold => hold.Ended));
        await CheckAndRemoveAsync();
    }

    private async Task CreateGuestAsync()
    {
        foreach (string name in (string[])["data", "log"])
        {
            ModelDisk disk = await ModelDisk.CreateAsync(_processes, new VolumeName(SimulatedCluster.PoolName, name));
            await disk.WriteAsync(Draws, 0, 1);
            _disks[disk.Name.ToString()] = disk;
        }

        _guest = new SimulatedGuest(new Guid(1, 0, 0, new byte[8]), _disks.Keys, (disk, number) =>
            _disks[disk].WriteAsync(Draws, 0, number)
        );
        _hypervisors =
        [
            .. Enumerable
                .Range(0, _cluster.Scenario.Hypervisors)
                .Select(number => new SimulatedHypervisor($"host{number}", [_guest])
                {
                    NextHoldSteps = () => _processes.IsCalm || Draws.Next(4) > 0 ? int.MaxValue : Draws.Next(22),
                }),
        ];
        _guest.Host = _hypervisors[0].Name;
    }

    private async Task RunAgentsAsync(SimulatedHypervisor machine)
    {
        while (!_isOver)
        {
            JobProcess agent = _processes.StartDisturbed($"agent {machine.Name}", 150);
            machine.StartAgent(agent.Services.Context);
            while (!_isOver && !agent.IsDead && (_processes.IsCalm || Draws.Next(100) > 0))
            {
                await Task.Delay(SimulatedHypervisor.Quick.Poll, Loop.TimeProvider);
            }

            Count("freeze.agent_killed_while_frozen", _guest.IsFrozen && _guest.Host == machine.Name);
            machine.KillAgent();
            await PauseAsync(SimulatedHypervisor.Quick.Survey);
        }
    }

    // Later, a killed process may leave its mark on a guest that it has not frozen, and then nobody can tell whose a
    // new freeze is.
    private async Task FreezeForAnotherProgramAsync()
    {
        if (Draws.Next(4) == 0)
        {
            await _guest.FreezeAsync(byOther: true);
            await PauseAsync(2 * SimulatedHypervisor.Quick.Survey);
            if (await AskAsync() || _guest.WasRobbed)
            {
                throw new SimulationFailedException("another program's freeze was used or thawed");
            }

            await _guest.ThawAsync(byOther: true);
        }
    }

    private async Task DisturbAsync()
    {
        await PauseAsync(TimeSpan.FromSeconds(0.15));
        switch (Draws.Next(5))
        {
            case 0:
                Count("freeze.rebooted_while_frozen", await _guest.ThawAsync(byOther: true) > 0);
                break;
            case 1:
                Count("freeze.migrated_while_frozen", _guest.IsFrozen);
                _guest.Host = _hypervisors.First(other => other.Name != _guest.Host).Name;
                break;
        }
    }

    // Returns whether the command has reported a frozen snapshot.
    private async Task<bool> AskAsync()
    {
        var request = new CreateSnapshotRequest
        {
            Snapshot = $"{_guest.Disks[Draws.Next(_guest.Disks.Count)]}@s{_snapshots++}",
            Freeze = true,
            RequireFreeze = Draws.Next(3) == 0,
        };
        try
        {
            Contracts.Volume taken = await _processes.NewCommand().Snapshots.CreateAsync(request, Caller.Self, default);
            return taken.Snapshots.Single(one => one.Id == taken.SnapshotId).Frozen;
        }
        catch (Exception e) when (JobProcesses.IsExpected(e))
        {
            Count("freeze.caller_killed_while_frozen", e is ObjectDisposedException && _guest.IsFrozen);
            return false;
        }
    }

    private Task<Schedule> GetScheduleAsync() =>
        User.Schedules.GetAsync(new() { Schedule = Schedule }, Caller.Self, default);

    private async Task CheckAndRemoveAsync()
    {
        var flushed = new Dictionary<(string Name, string Created), long>();
        foreach ((string name, ModelDisk disk) in _disks)
        {
            SnapshotList all = await User.Snapshots.ListAsync(
                new() { Volume = name, PageSize = Pages.Largest },
                Caller.Self,
                default
            );
            foreach (Snapshot snapshot in all.Snapshots.Where(one => one is { Frozen: true, State: "ready" }))
            {
                long number = (await disk.ReadAsync(snapshot.Name))[0];
                flushed.TryAdd((snapshot.Name, snapshot.Created), number);
                if (number % 2 != 0 || number != flushed[(snapshot.Name, snapshot.Created)])
                {
                    throw new SimulationFailedException($"{name}@{snapshot.Name} counts as frozen, and holds {number}");
                }

                Count("freeze.checked", true);
            }

            var removal = new RemoveVolumeRequest
            {
                Volume = name,
                Now = true,
                WithSnapshots = true,
            };
            await _processes.InsistAsync<VolumeRemovalResult>(_ =>
                new(User.Volumes.RemoveAsync(removal, Caller.Self, default))
            );
        }

        Count("freeze.holder_killed", _hypervisors.Any(machine => machine.Holds.Exists(hold => hold.WasKilled)));
        if (_hypervisors.SelectMany(machine => machine.Log).FirstOrDefault(JobProcesses.TellsOfBug) is { } bug)
        {
            throw new SimulationFailedException($"an agent has logged: {bug}");
        }
    }

    private void Count(string path, bool isReached)
    {
        if (isReached)
        {
            _cluster.Coverage.Count(path);
        }
    }
}
