using Storage.Simulation.Running;

namespace Storage.Simulation.Gateways;

/// <summary>One connection of a guest, as the model knows it.</summary>
/// <param name="node">The name by which it matches attachments.</param>
/// <param name="gateway">The gateway that it goes through.</param>
internal sealed class GuestConnection(string node, string gateway)
{
    public string Node => node;

    /// <summary>The owner that its gateway's writes name.</summary>
    public ulong LockOwner { get; set; }

    /// <summary>When an operator was told that it can write no more.</summary>
    public long CutOffAt { get; set; } = DiskModel.Never;

    /// <summary>When it began to connect.</summary>
    public long Began { get; init; }

    /// <summary>Its gateway has ended the connection for a good reason, and it has to connect again.</summary>
    public bool WasSentAway { get; set; }

    public override string ToString() => $"{node} at {gateway}";
}

/// <summary>A write of one cell. Times are ticks of the model, which order all events of all guests.</summary>
/// <param name="By">Who wrote; null for the zeroes of a new volume.</param>
/// <param name="Value">What the cell is filled with: a number that no other write has, or 0 for a discard.</param>
/// <param name="Began">When it was issued.</param>
/// <param name="CacheEra">How often operators had begun or ended to give up a cache by then.</param>
internal sealed record CellWrite(GuestConnection? By, long Value, long Began, int CacheEra)
{
    /// <summary>When it was acknowledged, perhaps by a cache.</summary>
    public long Acknowledged { get; set; } = DiskModel.Never;

    /// <summary>When it was known to be on the disks.</summary>
    public long Stored { get; set; } = DiskModel.Never;

    /// <summary>When its guest was told that it was cancelled. It may have taken effect before, but not after.
    /// </summary>
    public long Cancelled { get; set; } = DiskModel.Never;

    /// <summary>A write that was issued while this one was under way, and has to take effect after it.</summary>
    public CellWrite? Next { get; set; }
}

/// <summary>
/// What guests may read from one volume, cell by cell. A read returns a write that no later write has certainly
/// replaced. A write that was acknowledged by a cache counts as certain until an operator gives a cache up. A write
/// without an answer may take effect at any time, but not after its node was detached.
/// </summary>
internal sealed class DiskModel
{
    /// <summary>The time of what has not happened.</summary>
    public const long Never = long.MaxValue;

    private readonly Dictionary<int, List<CellWrite>> _cells = [];
    private readonly List<GuestConnection> _connections = [];
    private readonly HashSet<GuestConnection> _afterChange = []; // opened between a change's effect and its answer
    private readonly Dictionary<ulong, long> _fencedAt = [];
    private long _now;
    private long _settledAt; // since when the attachments are as the model has them; Never during a change
    private long _cacheEraAt;
    private int _cacheEra; // odd while an operator may be giving a cache up

    /// <summary>The nodes that the volume is attached to.</summary>
    public SortedSet<string> Attached { get; } = new(StringComparer.Ordinal);

    /// <summary>The nodes that it was detached from by force.</summary>
    public SortedSet<string> Fenced { get; } = new(StringComparer.Ordinal);

    /// <summary>The nodes whose forced detach was ever begun.</summary>
    public HashSet<string> WereForced { get; } = [];

    /// <summary>When a guest last connected or made a request, in the time of the run.</summary>
    public TimeSpan LastUse { get; set; }

    /// <summary>The lock owners that somebody has begun to fence.</summary>
    public HashSet<ulong> FencedOwners { get; } = [];

    /// <summary>Where the first cell lies, in the bytes that guests see.</summary>
    public long FirstCellAt { get; set; }

    /// <summary>The size that every new connection has to see at least.</summary>
    public long Size { get; set; }

    /// <summary>A guest was refused because of a dead gateway's cache, and waits for an operator.</summary>
    public bool NeedsOperator { get; set; }

    public long Tick() => ++_now;

    /// <summary>Whether an operator has been at work on attachments or caches since a connection began.</summary>
    public bool HadCommandSince(GuestConnection connection) =>
        _cacheEra % 2 == 1 || Math.Max(_settledAt, _cacheEraAt) > connection.Began;

    /// <summary>An operator begins to change attachments; until the end, any client may be let in.</summary>
    public void BeginChange() => _settledAt = Never;

    /// <summary>The change has succeeded or was refused, and <see cref="Attached"/> and <see cref="Fenced"/> show
    /// that.</summary>
    /// <param name="detached">The node that was detached; null if none was.</param>
    public void EndChange(string? detached)
    {
        _settledAt = Tick();
        foreach (GuestConnection connection in _connections)
        {
            if (!Admits(connection.Node) || (connection.Node == detached && !_afterChange.Contains(connection)))
            {
                connection.CutOffAt = Math.Min(connection.CutOffAt, _settledAt);
            }
        }

        _afterChange.Clear();
    }

    /// <summary>To be called before and after an operator may give up the writes in a cache.</summary>
    public void NextCacheEra() => (_cacheEra, _cacheEraAt) = (_cacheEra + 1, Tick());

    /// <summary>A gateway has let a guest in.</summary>
    /// <param name="connection">The guest.</param>
    /// <param name="began">When it began to connect.</param>
    /// <param name="wasUnattached">The header had no attachment. So a detach that still waits for its answer has taken
    /// effect, and the volume is open to every node again.</param>
    public void Opened(GuestConnection connection, long began, bool wasUnattached)
    {
        _connections.Add(connection);
        if (_settledAt == Never && wasUnattached)
        {
            _afterChange.Add(connection);
        }

        if (_settledAt != Never && !Admits(connection.Node))
        {
            connection.CutOffAt =
                began < _settledAt
                    ? _settledAt
                    : throw new SimulationFailedException($"{connection} was let in, and the attachments forbid that");
        }
    }

    /// <summary>The monitors have fenced these owners. Their writes cannot replace one that begins from now on.
    /// </summary>
    public void NoteFences(IEnumerable<ulong> owners)
    {
        foreach (ulong owner in owners)
        {
            _fencedAt.TryAdd(owner, _now);
        }
    }

    public CellWrite BeginWrite(GuestConnection by, int cell, bool isDiscard)
    {
        long now = Tick();
        var write = new CellWrite(by, isDiscard ? 0 : now, now, _cacheEra);
        WritesOf(cell).Add(write);
        return write;
    }

    /// <summary>A write has succeeded.</summary>
    public void Acknowledged(CellWrite write, bool isDurable)
    {
        write.Acknowledged = Tick();
        if (isDurable)
        {
            Store(write);
        }
    }

    /// <summary>A flush has succeeded. A guest issues it when none of its writes is under way.</summary>
    public void Flushed(GuestConnection by)
    {
        foreach (CellWrite write in _cells.Values.SelectMany(writes => writes))
        {
            if (write.By == by && write.Acknowledged != Never)
            {
                Store(write);
            }
        }
    }

    /// <summary>Checks what a read has returned.</summary>
    public void Read(GuestConnection by, int cell, long value, long began)
    {
        List<CellWrite> writes = WritesOf(cell);
        CellWrite[] sources = [.. writes.Where(write => write.Value == value && !IsTooLate(write))];
        if (sources.Length == 0)
        {
            throw new SimulationFailedException(
                writes.Find(write => write.Value == value) is { } late
                    ? $"{by} reads {value} in cell {cell}, which {late.By} wrote after it was detached"
                    : $"{by} reads {value} in cell {cell}, which nobody wrote there"
            );
        }

        // A gateway that does not know yet that it is fenced may serve what it has read ahead.
        if (FencedOwners.Contains(by.LockOwner))
        {
            return;
        }

        CellWrite newest = writes.FindLast(write => CertainSince(write) < began)!;
        if (sources.All(source => EndOf(source) < newest.Began))
        {
            throw new SimulationFailedException(
                $"{by} reads {value} in cell {cell}, which {newest.By} has replaced by {newest.Value}"
                    + (sources[^1].By is { CutOffAt: not Never } old ? $"; {old} wrote it and was detached" : "")
            );
        }

        if (
            !sources.Contains(newest)
            && sources.All(source => _fencedAt.GetValueOrDefault(source.By?.LockOwner ?? 0, Never) < newest.Began)
        )
        {
            throw new SimulationFailedException(
                $"{by} reads {value} in cell {cell}, whose writer was fenced before {newest.By} wrote {newest.Value}"
            );
        }

        if (sources.All(source => source.Next is { } next && CertainSince(next) < began))
        {
            throw new SimulationFailedException(
                $"{by} reads {value} in cell {cell}, which was issued before {sources[0].Next!.Value} and came after it"
            );
        }

        if (sources is [{ } only])
        {
            only.Stored = Math.Min(only.Stored, Tick());
        }
    }

    private static bool IsTooLate(CellWrite write) => write.Began > write.By?.CutOffAt;

    // If the write takes effect at all, it has done so by then.
    private static long EndOf(CellWrite write) =>
        Math.Min(Math.Min(write.Acknowledged, write.Stored), Math.Min(write.Cancelled, write.By?.CutOffAt ?? 0));

    private long CertainSince(CellWrite write) =>
        write.CacheEra == _cacheEra && _cacheEra % 2 == 0 && !FencedOwners.Contains(write.By?.LockOwner ?? 0)
            ? Math.Min(write.Acknowledged, write.Stored)
            : write.Stored;

    private bool Admits(string node) => !Fenced.Contains(node) && (Attached.Count == 0 || Attached.Contains(node));

    private void Store(CellWrite write) =>
        write.Stored = IsTooLate(write)
            ? throw new SimulationFailedException($"{write.By} has stored {write.Value} after it was detached")
            : Math.Min(write.Stored, Tick());

    private List<CellWrite> WritesOf(int cell) =>
        _cells.TryGetValue(cell, out List<CellWrite>? writes)
            ? writes
            : _cells[cell] = [new CellWrite(null, 0, 0, 0) { Stored = 0 }];
}
