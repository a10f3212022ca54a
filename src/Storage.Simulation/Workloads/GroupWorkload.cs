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
using Storage.Volumes;

namespace Storage.Simulation.Workloads;

/// <summary>
/// A gateway that writes its part of <see cref="DependentWrites"/>, and an operator beside it who takes snapshots of
/// the whole group: each has to show every chain as it was at one instant. Commands die after some steps and are
/// repeated, and so do the gateways. In the end the group goes back to a snapshot.
/// </summary>
internal sealed class GroupWorkload(
    SimulatedCluster cluster,
    string name,
    int number,
    DependentWrites writes,
    NodeLoop loop,
    IObjectClient client,
    Random random
) : Workload(loop, random)
{
    private const int ObjectOrder = 16;
    private const int Length = sizeof(long);
    private static readonly VolumeName s_group = new(SimulatedCluster.PoolName, "group");

    private static readonly VolumeLockTimes s_times = new()
    {
        Renewal = TimeSpan.FromSeconds(0.4),
        Poll = TimeSpan.FromSeconds(0.2),
        Patience = TimeSpan.FromSeconds(1.5),
        Courtesy = TimeSpan.FromSeconds(0.5),
        Beat = TimeSpan.FromSeconds(0.3),
        LongestGathering = TimeSpan.FromSeconds(1),
    };

    private readonly BufferPool _buffers = new(idleBudget: 0);
    private bool _writes;

    protected override int Lanes => 2;

    protected override Task LaneAsync()
    {
        if (_writes)
        {
            return OperatorAsync();
        }

        _writes = true;
        return GuestAsync();
    }

    /// <summary>Removes a volume with the snapshots that it still has.</summary>
    public static async Task RemoveAsync(VolumeStore store, int number)
    {
        VolumeName volume = VolumeOf(number);
        try
        {
            if ((await store.GetAsync(volume)).State is VolumeState.RollingBack(string interrupted))
            {
                await store.RollBackAsync(volume with { Snapshot = interrupted });
            }

            foreach (VolumeSnapshot snapshot in await store.ListSnapshotsAsync(volume))
            {
                await store.RemoveSnapshotAsync(volume with { Snapshot = snapshot.Name });
            }
        }
        catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Removing)
        {
            // Nobody ever made it.
        }

        await VolumeWorkload.RemoveAsync(store, volume);
    }

    private static VolumeName VolumeOf(int number) =>
        new(SimulatedCluster.PoolName, string.Create(CultureInfo.InvariantCulture, $"grouped-{number}"));

    // Each chain in an object of its own, so that they lie in several placement groups.
    private static long OffsetOf(int chain) => (long)chain << ObjectOrder;

    private async Task GuestAsync()
    {
        VolumeName mine = VolumeOf(number);
        await CommandAsync(
            store => store.CreateAsync(mine, (long)writes.Chains << ObjectOrder, ObjectOrder).AsTask(),
            VolumeProblem.Exists
        );
        Volume? open = null;
        await CommandAsync(async store => open = await store.OpenAsync(mine, name), dies: false);
        await Task.WhenAll(Enumerable.Range(0, writes.Chains).Select(chain => WriteOnAsync(open!, chain)));
        await open!.Lock!.ReleaseAsync();
    }

    private async Task WriteOnAsync(Volume open, int chain)
    {
        while (!IsStopped)
        {
            await PauseAsync(TimeSpan.FromMilliseconds(2));
            long next = writes.NextFor(number, chain);
            if (next == 0)
            {
                continue;
            }

            PageBuffer buffer = _buffers.Rent(Length);
            BinaryPrimitives.WriteInt64LittleEndian(buffer.Span, next);
            ResultCode result = await open.WriteAsync(OffsetOf(chain), buffer.Slice(0, Length));
            buffer.Release();
            if (result == ResultCode.Ok)
            {
                writes.Acknowledge(chain, next);
            }
            else if (result is not (ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt))
            {
                throw new SimulationFailedException($"{name} was told {result}");
            }
        }
    }

    private async Task OperatorAsync()
    {
        VolumeName[] volumes = [.. Enumerable.Range(0, writes.Volumes).Select(VolumeOf)];
        await CommandAsync(store => store.Groups.CreateGroupAsync(s_group, volumes).AsTask(), VolumeProblem.Exists);
        string? kept = null;
        for (int i = 0; !IsStopped; i++)
        {
            await PauseAsync(cluster.Scenario.SnapshotInterval);
            string snapshot = string.Create(CultureInfo.InvariantCulture, $"s{number}-{Loop.TrueNow.Ticks:x}-{i}");
            await TakeAsync(snapshot);
            if (kept is not null)
            {
                await RemoveAsync(kept);
            }

            kept = snapshot;
        }

        if (kept is not null && number == 0)
        {
            // Guests detach first; until then it is refused.
            writes.IsOver = true;
            await CommandAsync(store => store.Groups.RollBackGroupAsync(s_group with { Snapshot = kept }).AsTask());
            long[] then = Check(await ReadAsync(kept), $"snapshot {kept}");
            long[] now = Check(await ReadAsync(null), "the group that was rolled back");
            if (!then.AsSpan().SequenceEqual(now) && !cluster.IsDataGivenUp)
            {
                throw new SimulationFailedException(
                    $"rolled back to {string.Join(' ', then)}, the group shows {string.Join(' ', now)}"
                );
            }

            cluster.Coverage.Count("volume.group_rolled_back");
        }
    }

    private async Task TakeAsync(string snapshot)
    {
        long[] before = writes.Acknowledged;
        await CommandAsync(
            store => store.Groups.CreateGroupSnapshotAsync(s_group with { Snapshot = snapshot }).AsTask(),
            VolumeProblem.Exists
        );
        long[] after = writes.Acknowledged;
        cluster.Coverage.Count("volume.group_snapshot");
        long[] shown = Check(await ReadAsync(snapshot), $"snapshot {snapshot}");
        Note($"snapshot {snapshot} shows {string.Join(' ', shown)}");
        for (int chain = 0; chain < shown.Length && !writes.IsOver && !cluster.IsDataGivenUp; chain++)
        {
            if (shown[chain] < before[chain] || shown[chain] > after[chain] + 1)
            {
                throw new SimulationFailedException(
                    $"snapshot {snapshot} shows {shown[chain]} of chain {chain}, which went from {before[chain]} to "
                        + $"{after[chain]} while it was taken"
                );
            }
        }
    }

    // How far each chain had come at the instant that the volumes show together.
    private long[] Check(long[][] seen, string what)
    {
        long[] last = [.. Enumerable.Range(0, writes.Chains).Select(chain => seen.Max(volume => volume[chain]))];
        for (int chain = 0; chain < last.Length && !cluster.IsDataGivenUp; chain++)
        {
            if (seen.Where((volume, i) => volume[chain] != writes.Expect(i, last[chain])).Any())
            {
                throw new SimulationFailedException(
                    $"{what} shows chain {chain} as {string.Join(", ", seen.Select(volume => volume[chain]))}, "
                        + "which it never was"
                );
            }
        }

        return last;
    }

    private async Task<long[][]> ReadAsync(string? snapshot)
    {
        var all = new long[writes.Volumes][];
        for (int volume = 0; volume < all.Length; volume++)
        {
            all[volume] = new long[writes.Chains];
            Volume? open = null;
            VolumeName shown = VolumeOf(volume) with { Snapshot = snapshot };
            await CommandAsync(async store => open = await store.OpenAsync(shown), dies: false);
            for (int chain = 0; chain < writes.Chains; chain++)
            {
                byte[] data = new byte[Length];
                while (await open!.ReadAsync(OffsetOf(chain), data) != ResultCode.Ok)
                {
                    cluster.Coverage.Count("excused.group.unreadable");
                    await Task.Delay(TimeSpan.FromMilliseconds(200), Loop.TimeProvider); // no copy can be read just now
                }

                all[volume][chain] = BinaryPrimitives.ReadInt64LittleEndian(data);
            }
        }

        return all;
    }

    private Task RemoveAsync(string snapshot) =>
        CommandAsync(
            store => store.Groups.RemoveGroupSnapshotAsync(s_group with { Snapshot = snapshot }).AsTask(),
            VolumeProblem.NotFound
        );

    // Repeats a command until it has worked; every other one is killed after some steps at first.
    private async Task CommandAsync(
        Func<VolumeStore, Task> command,
        VolumeProblem? wasCarriedOut = null,
        bool dies = true
    )
    {
        while (true)
        {
            bool mayDie = dies && Draws.Next(2) == 0;
            var way = new DyingCommand(cluster, client, mayDie ? Draws.Next(180) : int.MaxValue);
            try
            {
                await command(new VolumeStore(way, Loop.TimeProvider, Draws, way) { LockTimes = s_times });
                return;
            }
            catch (VolumeException e) when (e.Problem == wasCarriedOut && !way.IsDead)
            {
                cluster.Coverage.Excuse("group", e);
                return; // by an earlier attempt, or by another gateway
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
            }

            await Task.Delay(TimeSpan.FromMilliseconds(200), Loop.TimeProvider);
        }
    }

    private void Note(string text) => cluster.Trace.Add(TraceKind.Complete, name, Loop.TrueNow, text);
}
