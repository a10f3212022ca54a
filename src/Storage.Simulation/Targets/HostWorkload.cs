using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>A node of a cluster that shares the target. One lane counts together with the other hosts, one writes the
/// host's own block and reads those of the others, and one preempts other hosts.</summary>
internal sealed class HostWorkload(SimulatedNode node, Multipath paths, TargetModel model, HostModel host)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    private readonly BufferPool _buffers = new(idleBudget: 0);

    // By portal: the host's count of preemptions when it last registered there, if none was under way.
    private readonly Dictionary<ushort, long> _registered = [];
    private int _lanesBegun;
    private int _conflicts;

    protected override int Lanes => model.Mode == SharingMode.Reserve6 ? 1 : 3;

    private Coverage Coverage => node.Cluster.Coverage;

    /// <summary>The number that fills a block that was read; -1 if it is not the same everywhere.</summary>
    public static long ValueOf(VolumeRead read)
    {
        long[] words = new long[TargetModel.BlockBytes / sizeof(long)];
        read.CopyTo(MemoryMarshal.AsBytes(words.AsSpan()));
        read.Clear();
        return words.AsSpan().ContainsAnyExcept(words[0]) ? -1 : words[0];
    }

    /// <summary>Where a host's own block is.</summary>
    public static long OffsetOf(HostModel owner) => TargetModel.HostBlocksAt + (owner.Number * TargetModel.BlockBytes);

    protected override async Task LaneAsync()
    {
        int lane = _lanesBegun++;
        while (!IsStopped)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * (lane == 2 ? 8 : 1), TimeSpan.FromSeconds(1));
            if ((lane == 2 && model.IsCalm) || paths.Choose() is not { } link)
            {
                continue;
            }

            await (
                lane switch
                {
                    0 when model.Mode == SharingMode.Reserve6 => CountUnderReserveAsync(link),
                    0 => CountAsync(link),
                    1 when Draws.Next(3) == 0 => ReadBlockAsync(link, model.Hosts[Draws.Next(model.Hosts.Length)]),
                    1 => WriteOwnBlockAsync(link),
                    _ => PreemptAsync(link),
                }
            );
        }
    }

    private async Task CountAsync(TargetLink link)
    {
        long least = model.Counter.Count;
        if (await ReadAsync(link, 0) is not { } read)
        {
            return;
        }

        model.Counter.Seen(host.Name, read, least);
        // Room for another host to count, or to reset the unit, between the read and the write.
        if (Draws.Next(4) == 0)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * 2, TimeSpan.FromSeconds(1));
        }

        long value = model.Counter.Begin(read);
        TargetStatus? status = await WriteAsync(link, 0, value, model.Mode == SharingMode.Reserve6 ? null : read);
        if (status == TargetStatus.Ok)
        {
            model.Counter.Seen(host.Name, value, least);
            Coverage.Count("target.counted");
        }
        else if (status is not null)
        {
            model.Counter.Refused(host.Name, value, status == TargetStatus.Miscompare);
        }
    }

    private async Task CountUnderReserveAsync(TargetLink link)
    {
        ReservationOutcome? reserved = await ChangeAsync(link, new(ReservationAction.ReserveUnit));
        if (reserved == ReservationOutcome.Ok)
        {
            Coverage.Count("target.unit_reserved");
            await CountAsync(link);
            if (!model.IsCalm && Draws.Next(20) == 0)
            {
                link.Close(); // which has to end the reservation too
                return;
            }

            await ChangeAsync(link, new(ReservationAction.ReleaseUnit));
        }
        else if (reserved == ReservationOutcome.Conflict && !model.IsCalm && Draws.Next(10) == 0)
        {
            await ChangeAsync(link, new(ReservationAction.Reset));
        }
    }

    private async Task WriteOwnBlockAsync(TargetLink link)
    {
        (long value, long least) = (host.NextNumber(), host.Written);
        TargetStatus? status = await WriteAsync(link, OffsetOf(host), value, null);
        if (status == TargetStatus.Ok)
        {
            host.Seen(host.Name, value, least, isFinal: false);
        }
        else if (status == TargetStatus.ReservationConflict && (++_conflicts % 3 == 1 || model.IsCalm))
        {
            await RegisterAsync(link); // in between, a fenced host tries to write on
        }
    }

    private async Task ReadBlockAsync(TargetLink link, HostModel owner)
    {
        (long least, long registrations, bool wasFenced) = (owner.Written, owner.Registrations, owner.IsFenced);
        if (await ReadAsync(link, OffsetOf(owner)) is { } value)
        {
            owner.Seen(host.Name, value, least, isFinal: wasFenced && registrations == owner.Registrations);
        }
    }

    private async Task RegisterAsync(TargetLink link)
    {
        long preemptions = host.IsBeingPreempted ? -1 : host.Preemptions;
        ReservationAction action =
            model.Mode == SharingMode.Nvme ? ReservationAction.RegisterNew : ReservationAction.Register;
        host.BeginRegistering();
        var command = new ReservationCommand(action, 0, host.Key)
        {
            IgnoresKey = true,
            AllPorts = model.Mode == SharingMode.ScsiAllPorts,
        };
        if (await ChangeAsync(link, command) == ReservationOutcome.Ok)
        {
            host.IsRegistering = false;
            _registered[ScopeOf(link)] = preemptions;
        }
    }

    private async Task PreemptAsync(TargetLink link)
    {
        HostModel victim = model.Hosts[Draws.Next(model.Hosts.Length)];
        ReservationAction action = Draws.Next(2) == 0 ? ReservationAction.Preempt : ReservationAction.PreemptAndAbort;
        if (victim == host)
        {
            await ChangeAsync(link, new(action, host.Key, TargetModel.FirstHolderKey, model.Type));
            return;
        }

        long began = victim.BeginPreemption();
        ReservationOutcome? outcome = await ChangeAsync(link, new(action, host.Key, victim.Key, model.Type), () =>
            victim.Preempted(began, link.Life)
        );
        victim.EndPreemption();
        if (outcome == ReservationOutcome.Ok)
        {
            Coverage.Count(victim.IsFenced ? "target.fenced" : "target.preempted");
            await ReadBlockAsync(link, victim);
        }
    }

    private async Task<ReservationOutcome?> ChangeAsync(
        TargetLink link,
        ReservationCommand command,
        Action? done = null
    )
    {
        Trace(link, $"sends {command.Action} {command.ActionKey:x}");
        ReservationOutcome? outcome = await link.CallAsync(
            async session =>
            {
                link.TakeNotices();
                ReservationOutcome result = await session.Reservations.ChangeAsync(command);
                (result == ReservationOutcome.Ok ? done : null)?.Invoke();
                return result;
            },
            paths.Patience
        );
        Trace(link, $"{command.Action}: {outcome?.ToString() ?? "no answer"}");
        if (outcome == ReservationOutcome.PathError)
        {
            link.Close();
        }

        return outcome is null or ReservationOutcome.Ok or ReservationOutcome.Conflict or ReservationOutcome.PathError
            ? outcome
            : throw new SimulationFailedException($"{host.Name} is told {outcome} for {command}");
    }

    private async Task<long?> ReadAsync(TargetLink link, long offset)
    {
        long value = 0;
        TargetStatus? status = await RequestAsync(link, $"read at {offset}", async session =>
        {
            var read = new VolumeRead();
            TargetOutcome outcome = await session.ReadAsync(offset, TargetModel.BlockBytes, read);
            value = outcome.IsOk ? ValueOf(read) : 0;
            read.Clear();
            return outcome.Status;
        });
        return status == TargetStatus.Ok ? value : null;
    }

    private async Task<TargetStatus?> WriteAsync(TargetLink link, long offset, long value, long? expected)
    {
        (long registrations, bool wasFenced) = (host.Registrations, host.IsFenced);
        long registeredAt = _registered.GetValueOrDefault(ScopeOf(link), -1);
        TargetStatus? status = await RequestAsync(link, $"write of {value:x} at {offset}", async session =>
        {
            (PageBuffer data, PageBuffer old) = (Filled(value), Filled(expected ?? 0));
            ValueTask<TargetOutcome> writing = expected is null
                ? session.WriteAsync(offset, data.Slice(0, TargetModel.BlockBytes))
                : session.CompareAndWriteAsync(
                    offset,
                    old.Slice(0, TargetModel.BlockBytes),
                    data.Slice(0, TargetModel.BlockBytes)
                );
            MaybeStandStill(link.Gateway);
            TargetOutcome outcome = await writing;
            data.Release();
            old.Release();
            if (outcome.IsOk)
            {
                host.CheckWrite(wasFenced && registrations == host.Registrations, link.Life);
                link.HasWritten = true;
            }
            else if (outcome.Status == TargetStatus.ReservationConflict && model.Mode != SharingMode.Reserve6)
            {
                link.TakeNotices();
                Expect(!link.HasWritten || link.WasToldOfPreemption, "is kept out, and was told of no preemption");
            }

            return outcome.Status;
        });
        Expect(
            status != TargetStatus.ReservationConflict || registeredAt != host.Preemptions,
            "has lost its registration, though nobody has preempted it"
        );
        return status;
    }

    // Null if it is unknown what the request has done.
    private async Task<TargetStatus?> RequestAsync(
        TargetLink link,
        string what,
        Func<TargetSession, Task<TargetStatus>> request
    )
    {
        Trace(link, $"sends {what}");
        TargetStatus? status = await link.CallAsync(
            async session => link.TakeNotices() ? TargetStatus.Aborted : await request(session),
            paths.Patience
        );
        Trace(link, $"{what}: {status?.ToString() ?? "no answer"}");
        Coverage.Count($"target.{status?.ToString() ?? "unanswered"}");
        Expect(
            status
                is not (
                    TargetStatus.IoError
                    or TargetStatus.ReadOnly
                    or TargetStatus.OutOfRange
                    or TargetStatus.NoSpace
                ),
            $"is told {status}, which no other path would mend"
        );
        if (status == TargetStatus.PathError)
        {
            link.Close();
            return null;
        }

        return status;
    }

    // The worst moment for a takeover: the gateway has a write in its hands, and learns nothing.
    private void MaybeStandStill(TargetNode gateway)
    {
        if (!model.IsCalm && Draws.Next(60) == 0 && node.Cluster.Scenario.FaultInterval > TimeSpan.Zero)
        {
            gateway.Pause();
            node.Cluster.Loop.Schedule(TimeSpan.FromSeconds(Draws.NextDouble() * 3), _ => gateway.Resume(), null);
        }
    }

    private ushort ScopeOf(TargetLink link) =>
        model.Mode == SharingMode.ScsiPaths ? link.Gateway.Portal : Nexus.AllPorts;

    private PageBuffer Filled(long value)
    {
        PageBuffer buffer = _buffers.Rent(TargetModel.BlockBytes);
        MemoryMarshal.Cast<byte, long>(buffer.Span[..TargetModel.BlockBytes]).Fill(value);
        return buffer;
    }

    private void Expect(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new SimulationFailedException($"{host.Name} {otherwise}");
        }
    }

    private void Trace(TargetLink link, string text) =>
        node.Cluster.Trace.Add(TraceKind.Complete, host.Name, Loop.TrueNow, $"through {link.Gateway.Name}: {text}");
}
