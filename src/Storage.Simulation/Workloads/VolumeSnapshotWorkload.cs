using System.Buffers.Binary;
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
/// Takes snapshots of a volume that is written to. Each of a few places is written with 1, 2, 3, … one after the other,
/// so a number alone tells whether a snapshot has all that was acknowledged before it was begun, nothing that was begun
/// after it was taken, and shows the same for ever. In the end the volume goes back to one of them.
/// </summary>
internal sealed class VolumeSnapshotWorkload(
    SimulatedCluster cluster,
    NodeLoop loop,
    IObjectClient client,
    Random random
) : Workload(loop, random)
{
    private const int ObjectOrder = 16;
    private const int Most = 3;
    private static readonly VolumeName s_volume = new(SimulatedCluster.PoolName, "snapped");

    private readonly VolumeStore _store = new(client, loop.TimeProvider, random, new CommandAuthority(cluster));
    private readonly BufferPool _buffers = new(idleBudget: 0);
    private readonly Place[] _places = [new(0), new(8192), new((1 << ObjectOrder) + 100), new(3 << ObjectOrder)];
    private readonly List<Shot> _shots = [];
    private int _names;

    private sealed class Place(long offset)
    {
        public long Offset => offset;

        public long Issued { get; set; }

        public long Acknowledged { get; set; }
    }

    // What each place may be, and was found to be.
    private sealed record Shot(VolumeName Name, long[] Least, long[] Most, long?[] Seen);

    protected override async Task LaneAsync()
    {
        await InsistAsync(async () => await _store.CreateAsync(s_volume, 4 << ObjectOrder, ObjectOrder));
        Volume? open = null;
        await InsistAsync(async () => open = await _store.OpenAsync(s_volume));
        Task[] writers = [.. _places.Select(place => WriteOnAsync(open!, place))];
        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.SnapshotInterval * 2);
            if (!IsStopped && _shots.Count < Most && Draws.Next(3) > 0)
            {
                await TakeAsync();
            }
            else if (_shots.Count > 0)
            {
                await CheckAsync(_shots[Draws.Next(_shots.Count)]);
                if (Draws.Next(2) == 0)
                {
                    await RemoveAsync(_shots[Draws.Next(_shots.Count)]);
                }
            }
        }

        await Task.WhenAll(writers);
        await EndAsync(open!);
    }

    private async Task EndAsync(Volume open)
    {
        foreach (Shot shot in _shots)
        {
            await CheckAsync(shot);
        }

        if (_shots.Count > 0 && Draws.Next(2) == 0)
        {
            Shot back = _shots[Draws.Next(_shots.Count)];
            await InsistAsync(async () => await _store.RollBackAsync(back.Name));
            await InsistAsync(async () => await _store.RefreshAsync(open));
            await CompareAsync(open, back);
            cluster.Coverage.Count("volume.rolled_back");
        }

        while (_shots.Count > 0)
        {
            await RemoveAsync(_shots[^1]);
        }

        await InsistAsync(() => VolumeWorkload.RemoveAsync(_store, s_volume));
    }

    private async Task WriteOnAsync(Volume open, Place place)
    {
        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.ThinkTime * 6);
            long number = ++place.Issued;
            PageBuffer buffer = _buffers.Rent(sizeof(long));
            BinaryPrimitives.WriteInt64LittleEndian(buffer.Span, number);
            ResultCode result = await open.WriteAsync(place.Offset, buffer.Slice(0, sizeof(long)));
            buffer.Release();
            place.Acknowledged = result == ResultCode.Ok ? number : place.Acknowledged;
        }
    }

    private async Task TakeAsync()
    {
        VolumeName name = s_volume with { Snapshot = string.Create(CultureInfo.InvariantCulture, $"s{++_names}") };
        long[] least = [.. _places.Select(place => place.Acknowledged)];
        await InsistAsync(async () => await _store.CreateSnapshotAsync(name));
        var shot = new Shot(name, least, [.. _places.Select(place => place.Issued)], new long?[_places.Length]);
        _shots.Add(shot);
        cluster.Coverage.Count("volume.snapshot_taken");
        Note($"{name} is taken");
        if (Draws.Next(2) == 0)
        {
            await CheckAsync(shot);
        }
    }

    private async Task RemoveAsync(Shot shot)
    {
        _shots.Remove(shot);
        await InsistAsync(async () =>
        {
            try
            {
                VolumeInfo info = await _store.GetAsync(s_volume);
                if (info.Snapshots.Find(shot.Name.Snapshot!) is { } snapshot)
                {
                    cluster.Snapshots!.NoteRemoved(snapshot.Id);
                    await _store.RemoveSnapshotAsync(shot.Name);
                }
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
            {
                cluster.Coverage.Excuse("snapshot", e); // an attempt before this one went through
            }
        });
        Note($"{shot.Name} is removed");
    }

    private async Task CheckAsync(Shot shot)
    {
        Volume? open = null;
        await InsistAsync(async () => open = await _store.OpenAsync(shot.Name));
        await CompareAsync(open!, shot);
    }

    private async Task CompareAsync(Volume open, Shot shot)
    {
        for (int i = 0; i < _places.Length; i++)
        {
            byte[] data = new byte[sizeof(long)];
            if (await open.ReadAsync(_places[i].Offset, data) != ResultCode.Ok)
            {
                continue; // no copy can be read just now
            }

            long number = BinaryPrimitives.ReadInt64LittleEndian(data);
            if (
                !cluster.IsDataGivenUp
                && (number < shot.Least[i] || number > shot.Most[i] || (shot.Seen[i] is { } seen && seen != number))
            )
            {
                throw new SimulationFailedException(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"{open.Info.Name} shows {number} at {_places[i].Offset} of snapshot {shot.Name}: "
                            + $"{shot.Least[i]} was acknowledged before it was begun, {shot.Most[i]} begun before it "
                            + $"was taken, {shot.Seen[i]?.ToString(CultureInfo.InvariantCulture) ?? "nothing"} "
                            + $"seen before"
                    )
                );
            }

            shot.Seen[i] = number;
        }
    }

    // Disks may be full, or a copy unreadable, for a while: each of these steps may be taken again.
    private async Task InsistAsync(Func<Task> step)
    {
        while (true)
        {
            try
            {
                await step();
                return;
            }
            catch (ObjectOperationException e)
                when (e.Result is ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt)
            {
                cluster.Coverage.Count("volume.step_refused");
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.Exists)
            {
                cluster.Coverage.Excuse("snapshot", e);
                return; // the attempt before was carried out after all
            }
            catch (VolumeException e) when (e.Problem is VolumeProblem.Conflict or VolumeProblem.NotFound)
            {
                // Or the map is of a monitor that is behind, and knows no pool yet.
                cluster.Coverage.Count("volume.step_refused");
            }

            await Task.Delay(TimeSpan.FromMilliseconds(200), Loop.TimeProvider);
        }
    }

    private void Note(string text) => cluster.Trace.Add(TraceKind.Complete, "snapshots", Loop.TrueNow, text);
}
