using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Workloads;

/// <summary>
/// A family of volumes: clones of each other's snapshots, up to a chain's length of sixteen. Each is written to,
/// discarded, resized, snapshotted, rolled back, flattened and removed at random, and read against the bytes that it
/// has to hold; so are its block status and what it says to have changed. Several are snapshotted and rolled back as a
/// group. Commands and writers die after some steps; commands are repeated. In the end everything is removed, and
/// nothing may be left.
/// </summary>
internal sealed class CloneWorkload(
    SimulatedCluster cluster,
    string name,
    NodeLoop loop,
    IObjectClient client,
    Random random
) : Workload(loop, random)
{
    private const int ObjectOrder = 16;
    private const int LargestSize = 3 << ObjectOrder;
    private const int MostVolumes = 6;
    private const int MostSnapshots = 3;
    private const int LongestChain = 16;

    // A command that has died is given up soon.
    private static readonly VolumeLockTimes s_times = new()
    {
        Renewal = TimeSpan.FromSeconds(0.4),
        Poll = TimeSpan.FromSeconds(0.2),
        Patience = TimeSpan.FromSeconds(1.5),
        Courtesy = TimeSpan.FromSeconds(0.5),
        Beat = TimeSpan.FromSeconds(0.3),
    };

    private readonly BufferPool _buffers = new(idleBudget: 0);
    private readonly List<Disk> _disks = [];
    private int _names;

    private sealed class Disk(VolumeName name, byte[] content, int depth)
    {
        public VolumeName Name => name;

        public byte[] Content { get; set; } = content;

        /// <summary>How many volumes it was cloned through.</summary>
        public int Depth => depth;

        public Volume? Open { get; set; }

        public Dictionary<string, byte[]> Snapshots { get; } = new(StringComparer.Ordinal);
    }

    protected override async Task LaneAsync()
    {
        VolumeName first = NextName();
        await CommandAsync(store => store.CreateAsync(first, LargestSize, ObjectOrder).AsTask(), VolumeProblem.Exists);
        _disks.Add(new Disk(first, new byte[LargestSize], 0));
        if (Draws.Next(4) == 0)
        {
            await MakeLongestChainAsync();
        }

        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.ThinkTime / 3);
            Disk disk = _disks[Draws.Next(_disks.Count)];
            disk.Open ??= await OpenAsync(disk.Name);
            await ActAsync(disk);
        }

        foreach (Disk disk in _disks)
        {
            await CompareAsync(disk.Open ?? await OpenAsync(disk.Name), disk.Content);
        }

        while (_disks.Count > 0)
        {
            await RemoveAsync(_disks[Draws.Next(_disks.Count)]);
        }
    }

    // Chance alone never gets so deep. Some links lose their names, and live on for their clones.
    private async Task MakeLongestChainAsync()
    {
        while (_disks[^1] is { Depth: < LongestChain } last && !IsStopped)
        {
            last.Open = await OpenAsync(last.Name);
            await (Draws.Next(4) == 0 ? ClearAsync(last) : WriteAsync(last));
            await SnapshotAsync(last);
            await CloneAsync(last);
            if (Draws.Next(4) == 0)
            {
                await RemoveAsync(last);
            }
        }

        cluster.Coverage.Count(IsStopped ? "volume.shorter_chain" : "volume.longest_chain");
    }

    private async Task ActAsync(Disk disk)
    {
        switch (Draws.Next(28))
        {
            case < 9:
                await WriteAsync(disk);
                break;
            case < 12:
                await ClearAsync(disk);
                break;
            case < 15:
                await CompareAsync(disk.Open!, disk.Content);
                break;
            case < 17 when disk.Snapshots.Count < MostSnapshots:
                await SnapshotAsync(disk);
                break;
            case < 20 when disk.Snapshots.Count > 0 && _disks.Count < MostVolumes && disk.Depth < LongestChain:
                await CloneAsync(disk);
                break;
            case 20:
                await ResizeAsync(disk);
                break;
            case 21 when disk.Snapshots.Count > 0:
                await LookBackAsync(disk);
                break;
            case 22 when disk.Depth > 0:
                await FlattenAsync(disk);
                break;
            case 23 when _disks.Count > 1:
                await RemoveAsync(disk);
                break;
            case 24:
                await DieWritingAsync(disk);
                break;
            case 25:
                await CompareStatusAsync(disk);
                break;
            case 26 when disk.Snapshots.Count > 0:
                await CompareChangesAsync(disk);
                break;
            case 27:
                await GroupAsync();
                break;
            default:
                break;
        }
    }

    private (int Offset, int Length) DrawRange(Disk disk)
    {
        int length = Draws.Next(3) switch
        {
            0 => 4096 * Draws.Next(1, 6),
            1 => Draws.Next(1, 9000),
            _ => 1 << ObjectOrder,
        };
        int offset = Draws.Next(disk.Content.Length);
        offset = Draws.Next(2) == 0 ? offset / 4096 * 4096 : offset;
        offset = length == 1 << ObjectOrder ? offset >> ObjectOrder << ObjectOrder : offset;
        return (offset, Math.Min(length, disk.Content.Length - offset));
    }

    private async Task WriteAsync(Disk disk)
    {
        (int offset, int length) = DrawRange(disk);
        Filler.Fill(disk.Content.AsSpan(offset, length), Draws);
        PageBuffer buffer = _buffers.Rent(length);
        disk.Content.AsSpan(offset, length).CopyTo(buffer.Span);
        await InsistAsync(() => disk.Open!.WriteAsync(offset, buffer.Slice(0, length)));
        buffer.Release();
    }

    // Whoever writes is killed over it: each block has the old bytes or the new ones.
    private async Task DieWritingAsync(Disk disk)
    {
        (int offset, int length) = DrawRange(disk);
        byte[] written = new byte[length];
        Filler.Fill(written, Draws);
        PageBuffer buffer = _buffers.Rent(length);
        written.CopyTo(buffer.Span);
        var way = new DyingCommand(cluster, client, Draws.Next(36));
        try
        {
            var store = new VolumeStore(way, Loop.TimeProvider, Draws, way) { LockTimes = s_times };
            await (await store.OpenAsync(disk.Name)).WriteAsync(offset, buffer.Slice(0, length));
        }
        catch (Exception e)
            when (way.IsDead
                || e is VolumeException
                || e
                    is ObjectOperationException
                    {
                        Result: ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt
                    }
            )
        {
            cluster.Coverage.Count("volume.writer_died");
        }

        buffer.Release();
        byte[] there = new byte[length];
        await InsistAsync(() => disk.Open!.ReadAsync(offset, there));
        for (int at = 0, next; at < length; at = next)
        {
            next = Math.Min(length, at + 4096 - ((offset + at) % 4096));
            ReadOnlySpan<byte> block = there.AsSpan(at..next);
            if (
                !block.SequenceEqual(written.AsSpan(at..next))
                && !block.SequenceEqual(disk.Content.AsSpan(offset + at, next - at))
                && !cluster.IsDataGivenUp
            )
            {
                throw new SimulationFailedException(
                    $"{disk.Name} has neither what was there at {offset + at} nor what a writer wrote who died"
                );
            }
        }

        there.CopyTo(disk.Content, offset);
    }

    private async Task CompareStatusAsync(Disk disk)
    {
        var extents = new List<VolumeExtent>();
        await InsistAsync(() =>
        {
            extents.Clear();
            return disk.Open!.ListExtentsAsync(0, disk.Content.Length, extents);
        });
        foreach (VolumeExtent hole in extents.Where(extent => !extent.IsAllocated))
        {
            if (
                disk.Content.AsSpan((int)hole.Offset, (int)hole.Length).IndexOfAnyExcept((byte)0) is >= 0 and int at
                && !cluster.IsDataGivenUp
            )
            {
                throw new SimulationFailedException($"{disk.Name} says it has a hole at {hole.Offset + at}");
            }
        }
    }

    private async Task CompareChangesAsync(Disk disk)
    {
        (string snapshot, byte[] then) = DrawSnapshot(disk);
        Volume open = await OpenAsync(disk.Name);
        var changes = new List<VolumeExtent>();
        await InsistAsync(() =>
        {
            changes.Clear();
            return open.ListChangesAsync(0, open.Size, open.Info.Snapshots.Find(snapshot)!, changes);
        });
        byte[] before = new byte[disk.Content.Length];
        then.AsSpan(0, Math.Min(then.Length, before.Length)).CopyTo(before);
        foreach (VolumeExtent same in changes.Where(extent => !extent.IsAllocated))
        {
            ReadOnlySpan<byte> now = disk.Content.AsSpan((int)same.Offset, (int)same.Length);
            int equal = now.CommonPrefixLength(before.AsSpan((int)same.Offset, (int)same.Length));
            if (equal < same.Length && !cluster.IsDataGivenUp)
            {
                throw new SimulationFailedException(
                    $"{disk.Name} says that nothing has changed at {same.Offset + equal} since {snapshot}"
                );
            }
        }
    }

    // A snapshot of several volumes, to which they may go back at once.
    private async Task GroupAsync()
    {
        Disk[] members = [.. _disks.Where(disk => disk.Snapshots.Count < MostSnapshots).Take(Draws.Next(1, 4))];
        if (members.Length == 0)
        {
            return;
        }

        VolumeName group = NextName();
        VolumeName shot = group with { Snapshot = string.Create(CultureInfo.InvariantCulture, $"s{++_names}") };
        await CommandAsync(
            store => store.Groups.CreateGroupAsync(group, [.. members.Select(disk => disk.Name)]).AsTask(),
            VolumeProblem.Exists
        );
        await CommandAsync(store => store.Groups.CreateGroupSnapshotAsync(shot).AsTask(), VolumeProblem.Exists);
        foreach (Disk disk in members)
        {
            disk.Snapshots.Add(shot.Snapshot!, [.. disk.Content]);
        }

        if (Draws.Next(2) == 0)
        {
            foreach (Disk disk in members)
            {
                disk.Open ??= await OpenAsync(disk.Name);
                await WriteAsync(disk);
            }

            await CommandAsync(store => store.Groups.RollBackGroupAsync(shot).AsTask());
            foreach (Disk disk in members)
            {
                disk.Content = [.. disk.Snapshots[shot.Snapshot!]];
                await RefreshAsync(disk);
                await CompareAsync(disk.Open!, disk.Content);
            }
        }

        await CommandAsync(store => store.Groups.RemoveGroupAsync(group).AsTask(), VolumeProblem.NotFound);
    }

    private async Task ClearAsync(Disk disk)
    {
        (int offset, int length) = DrawRange(disk);
        disk.Content.AsSpan(offset, length).Clear();
        int how = Draws.Next(3);
        await InsistAsync(() =>
            how == 0
                ? disk.Open!.DiscardAsync(offset, length)
                : disk.Open!.ZeroAsync(offset, length, keepAllocated: how == 1)
        );
    }

    private async Task SnapshotAsync(Disk disk)
    {
        string snapshot = string.Create(CultureInfo.InvariantCulture, $"s{++_names}");
        await CommandAsync(
            store => store.CreateSnapshotAsync(disk.Name with { Snapshot = snapshot }).AsTask(),
            VolumeProblem.Exists
        );
        disk.Snapshots.Add(snapshot, [.. disk.Content]);
    }

    private async Task CloneAsync(Disk disk)
    {
        (string snapshot, byte[] content) = DrawSnapshot(disk);
        VolumeName clone = NextName();
        await CommandAsync(
            store => store.Clones.CloneAsync(disk.Name with { Snapshot = snapshot }, clone).AsTask(),
            VolumeProblem.Exists
        );
        _disks.Add(new Disk(clone, [.. content], disk.Depth + 1));
        cluster.Coverage.Count("volume.cloned");
        Note($"{clone} is a clone of {disk.Name}@{snapshot}");
    }

    private async Task ResizeAsync(Disk disk)
    {
        int size = Draws.Next(1, (LargestSize / 512) + 1) * 512;
        await CommandAsync(store => store.ResizeAsync(disk.Name, size, allowShrink: true).AsTask());
        byte[] content = new byte[size];
        disk.Content.AsSpan(0, Math.Min(size, disk.Content.Length)).CopyTo(content);
        disk.Content = content;
        await RefreshAsync(disk);
    }

    // What a snapshot holds, and then perhaps the volume again; or the snapshot goes.
    private async Task LookBackAsync(Disk disk)
    {
        (string snapshot, byte[] content) = DrawSnapshot(disk);
        VolumeName shown = disk.Name with { Snapshot = snapshot };
        await CompareAsync(await OpenAsync(shown), content);
        if (Draws.Next(3) == 0)
        {
            await CommandAsync(store => store.RollBackAsync(shown).AsTask());
            disk.Content = [.. content];
            await RefreshAsync(disk);
            await CompareAsync(disk.Open!, content);
        }
        else if (Draws.Next(2) == 0)
        {
            await RemoveSnapshotAsync(disk, snapshot);
        }
    }

    // Guests go on meanwhile.
    private async Task FlattenAsync(Disk disk)
    {
        Task flattening = CommandAsync(store => store.Flattener.FlattenAsync(disk.Name).AsTask());
        while (!flattening.IsCompleted)
        {
            await PauseAsync(TimeSpan.FromMilliseconds(20));
            await (
                Draws.Next(30) == 0 ? ResizeAsync(disk)
                : Draws.Next(2) == 0 ? WriteAsync(disk)
                : CompareAsync(disk.Open!, disk.Content)
            );
        }

        await flattening;
        cluster.Coverage.Count("volume.flattened");
        Note($"{disk.Name} is flattened");
        await CompareAsync(disk.Open!, disk.Content);
    }

    private async Task RemoveSnapshotAsync(Disk disk, string snapshot)
    {
        await CommandAsync(
            store => store.RemoveSnapshotAsync(disk.Name with { Snapshot = snapshot }).AsTask(),
            VolumeProblem.NotFound
        );
        disk.Snapshots.Remove(snapshot);
    }

    private async Task RemoveAsync(Disk disk)
    {
        foreach (string snapshot in disk.Snapshots.Keys.ToArray())
        {
            await RemoveSnapshotAsync(disk, snapshot);
        }

        await CommandAsync(store => store.RemoveAsync(disk.Name).AsTask(), VolumeProblem.NotFound);
        _disks.Remove(disk);
        Note($"{disk.Name} is removed");
    }

    private (string Name, byte[] Content) DrawSnapshot(Disk disk)
    {
        (string snapshot, byte[] content) = disk.Snapshots.ElementAt(Draws.Next(disk.Snapshots.Count));
        return (snapshot, content);
    }

    private VolumeName NextName() =>
        new(SimulatedCluster.PoolName, string.Create(CultureInfo.InvariantCulture, $"{name}-{++_names}"));

    private async Task<Volume> OpenAsync(VolumeName volume)
    {
        Volume? open = null;
        await CommandAsync(async store => open = await store.OpenAsync(volume), dies: false);
        return open!;
    }

    private Task RefreshAsync(Disk disk) =>
        disk.Open is { } open
            ? CommandAsync(store => store.RefreshAsync(open).AsTask(), dies: false)
            : Task.CompletedTask;

    private async Task CompareAsync(Volume volume, byte[] expected)
    {
        (int offset, int length) = Draws.Next(3) == 0 ? (0, expected.Length) : DrawPart(expected.Length);
        byte[] read = new byte[length];
        read.AsSpan().Fill(0xA5);
        ResultCode result = await volume.ReadAsync(offset, read);
        if (
            result != ResultCode.Ok
            && !cluster.IsDataGivenUp
            && !cluster.Coverage.Exempts(Exemption.UnreadableBesideDamage, cluster.Damaged.Count > 0)
        )
        {
            throw new SimulationFailedException($"{volume.Info.Name} cannot be read, and no copy is damaged: {result}");
        }

        int same = expected.AsSpan(offset, length).CommonPrefixLength(read);
        if (result == ResultCode.Ok && same < length && !cluster.IsDataGivenUp)
        {
            throw new SimulationFailedException(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{volume.Info.Name with { Snapshot = volume.Info.Snapshot?.Name }} has {read[same]:x2} at "
                        + $"{offset + same} and not {expected[offset + same]:x2}; parent {volume.Info.Parent}"
                )
            );
        }
    }

    private (int Offset, int Length) DrawPart(int size)
    {
        int offset = Draws.Next(size);
        return (offset, Draws.Next(1, size - offset + 1));
    }

    private async Task InsistAsync(Func<ValueTask<ResultCode>> request)
    {
        while (await request() is not ResultCode.Ok and var result)
        {
            cluster.Coverage.Count("volume.step_refused");
            if (result is not (ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt))
            {
                throw new SimulationFailedException($"{name} was told {result}");
            }

            await Task.Delay(TimeSpan.FromMilliseconds(200), Loop.TimeProvider);
        }
    }

    // Repeats a command until it has worked. Disks may be full, or a copy unreadable, for a while; and every other one
    // is killed after some steps at first. Then it may have been carried out all the same, which the next one finds.
    private async Task CommandAsync(
        Func<VolumeStore, Task> command,
        VolumeProblem? wasCarriedOut = null,
        bool dies = true
    )
    {
        bool wasTried = false;
        while (true)
        {
            bool mayDie = dies && Draws.Next(2) == 0;
            var way = new DyingCommand(cluster, client, mayDie ? Draws.Next(90) : int.MaxValue);
            try
            {
                await command(new VolumeStore(way, Loop.TimeProvider, Draws, way) { LockTimes = s_times });
                return;
            }
            catch (VolumeException e) when (wasTried && e.Problem == wasCarriedOut && !way.IsDead)
            {
                cluster.Coverage.Excuse("clone", e);
                return;
            }
            catch (Exception e)
                when (way.IsDead
                    || e
                        is ObjectOperationException
                        {
                            Result: ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt
                        }
                    || way.WasFencedAsSlow(e, s_times)
                    || e is VolumeException { Problem: not VolumeProblem.Invalid }
                )
            {
                cluster.Coverage.Count(way.IsDead ? "volume.command_died" : "volume.step_refused");
                wasTried = true;
            }

            await Task.Delay(TimeSpan.FromMilliseconds(200), Loop.TimeProvider);
        }
    }

    private void Note(string text) => cluster.Trace.Add(TraceKind.Complete, name, Loop.TrueNow, text);
}
