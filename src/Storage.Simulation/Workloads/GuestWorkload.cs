using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Volumes;

namespace Storage.Simulation.Workloads;

/// <summary>
/// One lane has a volume open as a gateway does, and reads and writes; the other one is an operator who removes and
/// shrinks it. Nobody writes zeroes: a place where this guest has seen data never reads as zeroes while it has the
/// volume open, whatever operators do, or the read fails.
/// </summary>
internal sealed class GuestWorkload(
    SimulatedCluster cluster,
    string name,
    NodeLoop loop,
    IObjectClient client,
    Random random
) : Workload(loop, random)
{
    private const int ObjectOrder = 16;
    private const int Places = 3; // one in each data object
    private const int Length = 8;

    /// <summary>The volume that all guests use.</summary>
    public static readonly VolumeName Volume = new(SimulatedCluster.PoolName, "guests");

    // Who is silent for a while is taken for dead soon: what comes back then must not be misled.
    private static readonly VolumeLockTimes s_times = new()
    {
        Renewal = TimeSpan.FromSeconds(0.4),
        Poll = TimeSpan.FromSeconds(0.2),
        Patience = TimeSpan.FromSeconds(1.5),
        Courtesy = TimeSpan.FromSeconds(0.5),
        Beat = TimeSpan.FromSeconds(0.3),
    };

    private readonly VolumeStore _store = new(client, loop.TimeProvider, random, new CommandAuthority(cluster))
    {
        LockTimes = s_times,
    };
    private readonly BufferPool _buffers = new(idleBudget: 0);
    private readonly bool[] _seen = new bool[Places];
    private VolumeGateway? _gateway;

    protected override int Lanes => 2;

    protected override Task LaneAsync() => _gateway is null ? GuestAsync() : OperatorAsync();

    private static bool IsExpected(Exception e) =>
        e is VolumeException
        || e is ObjectOperationException { Result: ResultCode.NoSpace or ResultCode.IoError or ResultCode.InDoubt };

    private async Task GuestAsync()
    {
        _gateway = _store.Openers.CreateGateway(name);
        VolumeRegistration? open = null;
        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.ThinkTime);
            open ??= await TryOpenAsync(_gateway);
            if (open is not null && (!await UseAsync(open.Volume) || Draws.Next(10) == 0))
            {
                await CloseAsync(open);
                open = null;
                // Sometimes nobody else has it open, and this one seems dead.
                await PauseAsync(cluster.Scenario.ThinkTime * 20);
            }
        }

        if (open is not null)
        {
            await CloseAsync(open);
        }
    }

    private async Task<VolumeRegistration?> TryOpenAsync(VolumeGateway gateway)
    {
        try
        {
            Block.Volume volume = await _store.OpenAsync(Volume, name);
            Array.Clear(_seen);
            return await gateway.EnterAsync(volume, new VolumeClient($"{name}:1", [name]));
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            try
            {
                await _store.CreateAsync(Volume, Places << ObjectOrder, ObjectOrder);
            }
            catch (Exception another) when (IsExpected(another))
            {
                CountRefusal(another); // somebody was faster, or the next turn tries again
            }
        }
        catch (Exception e) when (IsExpected(e) || e is ObjectOperationException { Result: ResultCode.Blocklisted })
        {
            CountRefusal(e); // a command changes it, or has fenced this gateway; the next turn tries again
        }

        return null;
    }

    // False if the volume is to be opened anew.
    private async Task<bool> UseAsync(Block.Volume volume)
    {
        int place = Draws.Next(Places);
        long offset = (long)place << ObjectOrder;
        if (offset >= volume.Size)
        {
            return true;
        }

        if (Draws.Next(3) == 0)
        {
            PageBuffer buffer = _buffers.Rent(Length);
            buffer.Span[..Length].Fill(0x5A);
            ResultCode written = await volume.WriteAsync(offset, buffer.Slice(0, Length));
            buffer.Release();
            _seen[place] |= written == ResultCode.Ok;
            return written is ResultCode.Ok or ResultCode.NoSpace;
        }

        var data = new byte[Length];
        ResultCode result = await volume.ReadAsync(offset, data);
        bool isThere = data.AsSpan().IndexOfAnyExcept((byte)0) >= 0;
        if (result == ResultCode.Ok && !isThere && _seen[place])
        {
            throw new SimulationFailedException(
                $"{name} has {Volume.Name} open and reads zeroes at {offset}, where it has seen data"
            );
        }

        _seen[place] |= result == ResultCode.Ok && isThere;
        if (result != ResultCode.Ok)
        {
            cluster.Coverage.Count("volume.lost_by_guest");
        }

        return result == ResultCode.Ok;
    }

    private static async Task CloseAsync(VolumeRegistration open)
    {
        await open.Volume.Lock!.ReleaseAsync();
        await open.LeaveAsync();
    }

    private async Task OperatorAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.ThinkTime * 5);
            TimeSpan begunAt = cluster.Loop.Now;
            try
            {
                if (Draws.Next(2) == 0)
                {
                    await _store.RemoveAsync(Volume);
                    cluster.Coverage.Count("volume.removed_by_operator");
                }
                else
                {
                    await _store.ResizeAsync(Volume, 1 << ObjectOrder, allowShrink: true);
                    await _store.ResizeAsync(Volume, Places << ObjectOrder);
                    cluster.Coverage.Count("volume.shrunk_by_operator");
                }
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.InUse)
            {
                cluster.Coverage.Count("volume.refused_as_open");
            }
            catch (Exception e) when (IsExpected(e) || DyingCommand.WasFencedAsSlow(cluster, begunAt, e, s_times))
            {
                CountRefusal(e); // gone, or somebody else is at it, or this command was taken for dead
            }
        }
    }

    private void CountRefusal(Exception failure) => cluster.Coverage.Excuse("guest", failure);
}
