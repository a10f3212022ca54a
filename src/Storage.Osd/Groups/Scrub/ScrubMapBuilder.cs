using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Finds out what this OSD's copies of a range of objects are: in bounded pieces of work, each after its turn came.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="rules">Digests copies or shards.</param>
/// <param name="reads">Reads the objects' data.</param>
/// <param name="built">Called with the number of the request and its map.</param>
internal sealed class ScrubMapBuilder(
    IPlacementGroupHost host,
    GroupState state,
    ScrubRules rules,
    StoreReads reads,
    Action<ulong, ScrubMap> built
)
{
    private const int OmapEntries = 1024;

    private ScrubBuild? _build;
    private ScrubTurn? _turn;
    private bool _isUrgent;

    /// <summary>A map is being made.</summary>
    public bool IsBuilding => _build is not null;

    /// <summary>A piece of work waits for its turn or runs.</summary>
    public bool HasTurn => _turn is { IsQueued: true } or { IsRunning: true };

    /// <summary>Whether the map that a request asks for is being made.</summary>
    public bool IsFor(ulong sequence) => _build is { } build && build.Sequence == sequence;

    private sealed class ScrubBuild(
        ScrubMapBuilder builder,
        ulong sequence,
        bool deep,
        ObjectId? end,
        List<ObjectId> objects
    ) : IReadOwner
    {
        public ulong Sequence { get; } = sequence;

        public bool Deep { get; } = deep;

        public ObjectId? End { get; } = end;

        public List<ObjectId> Objects { get; } = objects;

        public readonly List<ScrubEntry> Entries = new(objects.Count);
        public int Next;

        // The object under way; the scan is null between two objects.
        public ObjectScan? Scan;
        public byte[]? OmapFrom;
        public int NextExtent;
        public readonly List<DataExtent> Extents = [];

        public FetchRounds Fetches => field ??= new FetchRounds(() => builder.OnFetched(this));

        public void OnRead(int index, ReadStatus status, BufferSegment data) => builder.OnRead(this, status, data);
    }

    // A piece of a build waits for its turn among the OSD's background work; there is one build, so one item does.
    private sealed class ScrubTurn(ScrubMapBuilder builder) : WorkItem
    {
        public override bool IsLong => HoldsClients; // no rate keeps such pieces apart

        protected internal override bool Run() => builder._build is not { } build || builder.Continue(build);
    }

    private void QueueTurn(int bytes)
    {
        _turn ??= new ScrubTurn(this);
        _turn.HoldsClients = _isUrgent;
        host.Schedule(state.Work, _turn, WorkClass.Scrub, bytes);
    }

    public void Drop()
    {
        _build = null;
        if (_turn is { } turn && (turn.IsQueued || turn.IsRunning))
        {
            host.Cancel(turn);
        }
    }

    /// <summary>Fetches what <see cref="ListRange"/> reads for a range of the usual length.</summary>
    public static void FetchRange(IGroupEnvironment host, GroupState state, ObjectId? after, FetchWait wait) =>
        host.Store.FetchListedObjects(state.Collection, after, (host.Options.ScrubChunkObjects * 4) + 2, null, wait);

    /// <summary>Objects after a cursor, up to an end if one is given, all clones of a name together; not many more than
    /// asked for.</summary>
    public List<ObjectId> ListRange(ObjectId? after, ObjectId? end, int most, long mostBytes, out ObjectId? reached)
    {
        var objects = new List<ObjectId>();
        var page = new List<ObjectId>();
        long bytes = 0;
        ObjectId? from = after;
        while (true)
        {
            page.Clear();
            bool more = host.Store.ListObjects(state.Collection, from, most + 2, page);
            foreach (ObjectId id in page)
            {
                if (end is not null && id > end)
                {
                    reached = end;
                    return objects;
                }

                if (
                    !StoredIds.IsContent(id)
                    || (after is not null && id <= after)
                    || (objects.Count > 0 && id <= objects[^1])
                )
                {
                    continue;
                }

                bool sameName = objects.Count > 0 && objects[^1].Hash == id.Hash && objects[^1].Name == id.Name;
                if (!sameName && objects.Count > 0 && (objects.Count >= most || bytes >= mostBytes))
                {
                    reached = objects[^1].WithSnapshot(ObjectId.NoSnapshot);
                    return objects;
                }

                objects.Add(id);
                bytes += host.Store.TryStat(state.Collection, id, out long size) ? size : 0;
            }

            if (!more)
            {
                reached = end;
                return objects;
            }

            from = page[^1];
        }
    }

    /// <summary>Begins a map; one that is being made is given up.</summary>
    /// <param name="sequence">Number of the request.</param>
    /// <param name="deep">Read all data as well.</param>
    /// <param name="after">The range begins after it, or with the first object.</param>
    /// <param name="end">The range's last object, or null for all.</param>
    /// <param name="urgent">Clients' writes wait for the map, so it is not throttled.</param>
    public void Start(ulong sequence, bool deep, ObjectId? after, ObjectId? end, bool urgent)
    {
        // Copies that are not as they should be may hold more than the primary's; the primary then takes a shorter
        // range.
        Drop();
        List<ObjectId> objects = ListRange(
            after,
            end,
            host.Options.ScrubChunkObjects * 4,
            deep ? host.Options.ScrubChunkBytes * 4 : long.MaxValue,
            out ObjectId? reached
        );
        _build = new ScrubBuild(this, sequence, deep, reached, objects);
        _isUrgent = urgent;
        QueueTurn(0);
    }

    // One turn: up to the next piece that costs something, which gets a turn of its own.
    // Returns false if a read or a fetch goes on.
    private bool Continue(ScrubBuild build)
    {
        bool worked = false;
        while (true)
        {
            if (build.Scan is not { } scan)
            {
                if (build.Next == build.Objects.Count)
                {
                    Finish(build);
                    return true;
                }

                if (!build.Fetches.TryPass(build, FetchNextObject))
                {
                    return false;
                }

                BeginObject(build, build.Objects[build.Next++]);
            }
            else if (build.OmapFrom is not null || (build.Deep && scan.WantsData))
            {
                if (worked)
                {
                    QueueNextTurn(build, 0);
                    return true;
                }

                worked = true;
                if (build.OmapFrom is not null)
                {
                    if (!build.Fetches.TryPass(build, FetchOmap))
                    {
                        return false;
                    }

                    DigestOmap(build, scan);
                }
                else if (!DigestData(build, scan))
                {
                    return false;
                }
            }
            else
            {
                build.Entries.Add(scan.Finish());
                build.Scan = null;
            }
        }
    }

    private void FetchNextObject(ScrubBuild build, FetchWait wait) =>
        host.Store.Fetcher.FetchObject(
            state.Collection,
            build.Objects[build.Next],
            0,
            build.Deep ? long.MaxValue : 0,
            DataUse.Read,
            wait
        );

    private void FetchOmap(ScrubBuild build, FetchWait wait) =>
        host.Store.Fetcher.FetchOmap(state.Collection, build.Scan!.Object, build.OmapFrom, OmapEntries + 1, wait);

    private void OnFetched(ScrubBuild build)
    {
        if (!state.IsRemoved && ReferenceEquals(_build, build))
        {
            QueueNextTurn(build, 0);
        }
    }

    // The item that runs now is not free before it has ended.
    private void QueueNextTurn(ScrubBuild build, int bytes)
    {
        if (_turn is { IsRunning: true } turn)
        {
            host.Finish(turn);
        }

        if (ReferenceEquals(_build, build))
        {
            QueueTurn(bytes);
        }
    }

    private void BeginObject(ScrubBuild build, ObjectId id)
    {
        if (!host.Store.TryStat(state.Collection, id, out long size))
        {
            return;
        }

        build.Scan = rules.BeginScan(id, size);
        foreach ((string name, ReadOnlyMemory<byte> value) in host.Store.GetAttributes(state.Collection, id))
        {
            build.Scan.AddAttribute(name, value);
        }

        build.NextExtent = 0;
        build.OmapFrom = build.Deep ? [] : null;
        if (build.Deep)
        {
            host.Store.ListExtents(state.Collection, id, 0, size, build.Extents);
        }
    }

    private void DigestOmap(ScrubBuild build, ObjectScan scan)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        bool more = host.Store.ListOmap(state.Collection, scan.Object, build.OmapFrom, OmapEntries, entries);
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
        {
            scan.AddOmapEntry(key.Span, value.Span);
        }

        build.OmapFrom = more ? [.. entries[^1].Key.Span, 0] : null;
    }

    // Returns false if a read goes on.
    private bool DigestData(ScrubBuild build, ObjectScan scan)
    {
        while (
            build.NextExtent < build.Extents.Count
            && scan.Offset >= build.Extents[build.NextExtent].Offset + build.Extents[build.NextExtent].Length
        )
        {
            build.NextExtent++;
        }

        long dataAt =
            build.NextExtent < build.Extents.Count ? build.Extents[build.NextExtent].Offset : scan.StoredBytes;
        if (scan.Offset < dataAt)
        {
            scan.AddHole(dataAt);
            return true;
        }

        DataExtent extent = build.Extents[build.NextExtent];
        int length = (int)
            Math.Min(scan.PieceBytes, Math.Min(extent.Offset + extent.Length, scan.StoredBytes) - scan.Offset);
        reads.Start(build, 0, scan.Object, scan.Offset, length);
        return false;
    }

    private void OnRead(ScrubBuild build, ReadStatus status, BufferSegment data)
    {
        ObjectScan scan = build.Scan!;
        if (status == ReadStatus.Ok && data.Length > 0)
        {
            scan.AddData(data.Span);
        }
        else
        {
            scan.AddReadError();
        }

        int length = data.Length;
        data.Buffer?.Release();
        if (!state.IsRemoved && ReferenceEquals(_build, build))
        {
            host.Counters.ScrubbedBytes += length;
            QueueNextTurn(build, (int)Math.Min(scan.PieceBytes, Math.Max(0, scan.StoredBytes - scan.Offset)));
        }
    }

    private void Finish(ScrubBuild build)
    {
        _build = null;
        built(
            build.Sequence,
            new ScrubMap(build.Entries, build.End) { HasShardDigests = build.Deep && rules.HasShardDigests }
        );
    }
}
