using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Gateways;

/// <summary>The guests of one gateway. Each connects under the name of some node, does what a protocol's server would
/// do for it, and holds every answer against the model.</summary>
internal sealed class GatewayGuests(SimulatedNode node, GatewayCore core, DiskModel model)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    /// <summary>The length of a cell. Four cells share an encrypted sector, so encryption has to read before it writes.
    /// </summary>
    public const int CellBytes = 128;

    /// <summary>The cells that guests use. The volume ends before the last one until it has grown.</summary>
    public const int Cells = 18;

    /// <summary>The cells in the first data object. Read-ahead begins while a guest reads these in order, and fetches
    /// the others.</summary>
    public const int CellsInFirstObject = 10;

    private const int CellsInSector = 4;

    private readonly BufferPool _buffers = new(idleBudget: 0);

    /// <summary>The names of the nodes.</summary>
    public static IReadOnlyList<string> Nodes { get; } = ["a", "b", "c"];

    protected override int Lanes => 2;

    private Coverage Coverage => node.Cluster.Coverage;

    /// <summary>Connects as an operator's own guest, when no other is left, and reads every cell.</summary>
    public async Task ReadAllAsync()
    {
        (VolumeSession session, GuestConnection guest) = await OpenAsync(Nodes[0]);
        if (!await ScanAsync(session, guest))
        {
            throw new SimulationFailedException("the volume cannot be read in the end");
        }

        await session.CloseAsync();
    }

    protected override async Task LaneAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * 4, TimeSpan.FromSeconds(2));
            IReadOnlyList<string> names = model.Attached.Count > 0 && Draws.Next(4) > 0 ? [.. model.Attached] : Nodes;

            // Mostly one guest at a time: only then does a gateway use its cache.
            if (
                !IsStopped && (Loop.TrueNow - model.LastUse > node.Cluster.Scenario.ThinkTime * 3 || Draws.Next(8) == 0)
            )
            {
                await TryServeAsync(names[Draws.Next(names.Count)]);
            }
        }
    }

    private async Task TryServeAsync(string name)
    {
        VolumeSession session;
        GuestConnection guest;
        try
        {
            (session, guest) = await OpenAsync(name);
        }
        catch (VolumeException e) when (e.Problem is VolumeProblem.InUse or VolumeProblem.Interrupted)
        {
            model.NeedsOperator |= e.Problem == VolumeProblem.Interrupted;
            Coverage.Count(e.Problem == VolumeProblem.InUse ? "core.refused" : "core.cache_lost");
            return;
        }

        session.Resized += _ => Coverage.Count("core.resized");
        session.Revoked += _ =>
        {
            Coverage.Count("core.revoked");

            // What would have refused a connection at its start ends one that the header lists only later.
            guest.WasSentAway =
                !session.Listing.IsCompleted && (model.HadCommandSince(guest) || session.Info.UnflushedBy != 0);
        };
        session.Failed += () => guest.WasSentAway = true; // a guest of its stalled gateway writes through another one
        if (!session.Listing.IsCompleted)
        {
            Coverage.Count("core.opened_unlisted");
        }

        bool works = await FlushAsync(session, guest);
        while (works && !IsStopped && Draws.Next(16) > 0)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime, TimeSpan.FromSeconds(1));
            model.LastUse = Loop.TrueNow;
            int cell = Draws.Next(CellsOf(session));
            works = await (
                Draws.Next(12) switch
                {
                    0 => FlushAsync(session, guest),
                    1 => ScanAsync(session, guest),
                    2 => WriteAsync(session, guest, cell, zeroes: true),
                    < 6 => ReadAsync(session, guest, cell),
                    < 10 when node.Cluster.Scenario.HelperLoops > 0 => BurstAsync(session, guest),
                    _ => WriteAsync(session, guest, cell, zeroes: false),
                }
            );
        }

        session.WasCutOff = Draws.Next(3) == 0;
        session.HangUp();
        session.Dispose();
    }

    private async Task<(VolumeSession Session, GuestConnection Guest)> OpenAsync(string name)
    {
        (long began, long size) = (model.Tick(), model.Size);
        VolumeSession session = await core.OpenAsync(
            GatewayOperator.Volume.ToString(),
            new Initiator($"{name}:{began}", [name]),
            default
        );
        var guest = new GuestConnection(name, node.Name) { LockOwner = session.LockOwner, Began = began };
        model.Opened(guest, began, wasUnattached: session.Info.Attachments.Active.Count == 0);
        model.LastUse = Loop.TrueNow;
        Trace(guest, "connects");
        return session.Size >= size
            ? (session, guest)
            : throw new SimulationFailedException($"{guest} sees {session.Size} bytes after a resize to {size}");
    }

    private int CellsOf(VolumeSession session) => (int)Math.Min(Cells, (session.Size - model.FirstCellAt) / CellBytes);

    private long OffsetOf(int cell) => model.FirstCellAt + (cell * CellBytes);

    private async Task<bool> WriteAsync(VolumeSession session, GuestConnection guest, int cell, bool zeroes)
    {
        CellWrite write = model.BeginWrite(guest, cell, zeroes);
        PageBuffer buffer = _buffers.Rent(CellBytes);
        MemoryMarshal.Cast<byte, long>(buffer.Span[..CellBytes]).Fill(write.Value);
        ValueTask<ResultCode> writing = zeroes
            ? session.ZeroAsync(OffsetOf(cell), CellBytes)
            : session.WriteAsync(OffsetOf(cell), buffer.Slice(0, CellBytes));
        MaybeStandStill();
        ResultCode result = await writing;
        buffer.Release();
        Trace(guest, $"writes {write.Value} to cell {cell}: {result}{(session.HasUnflushedWrites ? ", cached" : "")}");
        if (result == ResultCode.Ok)
        {
            model.Acknowledged(write, isDurable: !session.HasUnflushedWrites);
            Coverage.Count(session.HasUnflushedWrites ? "core.written_to_cache" : "core.written");
        }

        return Succeeded(result, guest);
    }

    // The guest writes whole sectors on one or both sides of the first object's end, several times without waiting.
    // Sometimes it gives these writes up. Then it reads what has remained.
    private async Task<bool> BurstAsync(VolumeSession session, GuestConnection guest)
    {
        int first = CellsInFirstObject - (Draws.Next(2) * CellsInSector);
        int count = first < CellsInFirstObject && Draws.Next(2) == 0 ? 2 * CellsInSector : CellsInSector;
        VolumeInfo header = session.Info;
        model.NoteFences(node.Cluster.FencedOwners.Keys);
        using var patience = new CancellationTokenSource();
        var writes = new List<(CellWrite[] Cells, Task<bool> Works)>();
        for (int left = Draws.Next(2, 5); left > 0; left--)
        {
            CellWrite[] cells = Begin();
            writes.Add((cells, WriteSectorsAsync(session, guest, first, cells, patience.Token)));
        }

        ILoopTimer? givingUp =
            Draws.Next(3) == 0
                ? Loop.Schedule(TimeSpan.FromMicroseconds(Draws.Next(300)), _ => patience.Cancel(), null)
                : null;
        MaybeStandStill(oneIn: 5, mostSeconds: 5); // long enough for another gateway to take the lock and write
        bool works = (await Task.WhenAll(writes.Select(write => write.Works))).All(done => done);
        givingUp?.Cancel();

        // A write that is refused for its old list of snapshots is sent again, behind those that have followed it.
        if (ReferenceEquals(header, session.Info))
        {
            Coverage.Count("loops.burst_in_order");
            for (int i = 1; i < writes.Count; i++)
            {
                foreach ((CellWrite earlier, CellWrite later) in writes[i - 1].Cells.Zip(writes[i].Cells))
                {
                    earlier.Next = later;
                }
            }
        }

        // A cancelled write must not come after this one, whichever loop has it.
        if (works && writes.Exists(write => write.Cells[0].Cancelled != DiskModel.Never))
        {
            works = await WriteSectorsAsync(session, guest, first, Begin(), CancellationToken.None);
        }

        return works
            && (await Task.WhenAll(Enumerable.Range(first, count).Select(cell => ReadAsync(session, guest, cell)))).All(
                done => done
            );

        CellWrite[] Begin() => [.. Enumerable.Range(first, count).Select(cell => model.BeginWrite(guest, cell, false))];
    }

    private async Task<bool> WriteSectorsAsync(
        VolumeSession session,
        GuestConnection guest,
        int first,
        CellWrite[] cells,
        CancellationToken cancellation
    )
    {
        PageBuffer buffer = _buffers.Rent(cells.Length * CellBytes);
        for (int i = 0; i < cells.Length; i++)
        {
            MemoryMarshal.Cast<byte, long>(buffer.Span.Slice(i * CellBytes, CellBytes)).Fill(cells[i].Value);
        }

        ResultCode result;
        try
        {
            result = await session.WriteAsync(OffsetOf(first), buffer.Slice(0, cells.Length * CellBytes), cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            Trace(guest, $"has cancelled {cells[0].Value} and up, from cell {first} on");
            Array.ForEach(cells, cell => cell.Cancelled = model.Tick());
            return true;
        }
        finally
        {
            buffer.Release();
            if (cancellation.IsCancellationRequested)
            {
                Coverage.Count("loops.write_cancelled");
            }
        }

        Trace(guest, $"writes {cells[0].Value} and up, from cell {first} on: {result}");
        if (result == ResultCode.Ok)
        {
            Array.ForEach(cells, cell => model.Acknowledged(cell, isDurable: !session.HasUnflushedWrites));
        }

        return Succeeded(result, guest);
    }

    private async Task<bool> FlushAsync(VolumeSession session, GuestConnection guest)
    {
        ResultCode result = await session.FlushAsync();
        Trace(guest, $"flushes: {result}");
        if (result == ResultCode.Ok)
        {
            model.Flushed(guest);
        }

        return Succeeded(result, guest);
    }

    private async Task<bool> ScanAsync(VolumeSession session, GuestConnection guest)
    {
        bool works = true;
        for (int cell = 0; works && cell < CellsOf(session); cell++)
        {
            works = await ReadAsync(session, guest, cell);
        }

        return works;
    }

    private async Task<bool> ReadAsync(VolumeSession session, GuestConnection guest, int cell)
    {
        long began = model.Tick();
        var read = new VolumeRead();
        ValueTask<ResultCode> reading = session.ReadAsync(OffsetOf(cell), CellBytes, read);
        if (reading.IsCompletedSuccessfully && !session.IsLost && !session.IsRevoked)
        {
            Coverage.Count("core.read_ahead");
        }

        if (session.IsHoldingBack)
        {
            Coverage.Count("core.held_back");
        }

        ResultCode result = await reading;
        if (result == ResultCode.Ok)
        {
            long[] words = new long[CellBytes / sizeof(long)];
            read.CopyTo(MemoryMarshal.AsBytes(words.AsSpan()));
            Trace(guest, $"reads {words[0]} in cell {cell}");
            model.Read(guest, cell, words.All(word => word == words[0]) ? words[0] : -1, began);
        }

        read.Clear();
        return Succeeded(result, guest);
    }

    // The worst moment for a forced detach: the gateway has a write in its hands, and learns nothing.
    private void MaybeStandStill(int oneIn = 20, double mostSeconds = 2)
    {
        if (Draws.Next(oneIn) == 0 && node.Cluster.Scenario.FaultInterval > TimeSpan.Zero)
        {
            node.Pause();
            node.Cluster.Loop.Schedule(
                TimeSpan.FromSeconds(Draws.NextDouble() * mostSeconds),
                _ => node.Resume(),
                null
            );
        }
    }

    private bool Succeeded(ResultCode result, GuestConnection guest)
    {
        if (result != ResultCode.Ok)
        {
            Coverage.Count("core.request_failed");
            if (
                guest.CutOffAt == DiskModel.Never
                && !guest.WasSentAway
                && !model.FencedOwners.Contains(guest.LockOwner)
                && !model.WereForced.Contains(guest.Node)
            )
            {
                throw new SimulationFailedException($"{guest} is told {result}, and was neither fenced nor detached");
            }
        }

        return result == ResultCode.Ok;
    }

    private void Trace(GuestConnection guest, string text) =>
        node.Cluster.Trace.Add(TraceKind.Complete, node.Name, Loop.TrueNow, $"{guest.Node} {text}");
}
