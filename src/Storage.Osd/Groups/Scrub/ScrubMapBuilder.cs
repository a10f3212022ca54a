using System.Buffers.Binary;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Finds out what this OSD's copies of a range of objects are: in bounded pieces of work, each after its turn came.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="reads">Reads the objects' data.</param>
/// <param name="built">Called with the number of the request and its map.</param>
internal sealed class ScrubMapBuilder(
    IPlacementGroupHost host,
    GroupState state,
    StoreReads reads,
    Action<ulong, ScrubMap> built
)
{
    private const int ReadBytes = 512 << 10;
    private const int HoleBytes = 4 << 20;
    private const int OmapEntries = 1024;
    private const int MostDamagedBlocks = 16; // of one shard; a failing disk may take seconds for each

    private static readonly byte[] s_zeroes = new byte[64 << 10];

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

        // The object under way.
        public bool InObject;
        public ScrubEntry Entry;
        public byte[]? OmapFrom;
        public long Offset;
        public long StoredBytes; // of a shard, less than the entry's size
        public int NextExtent;

        // A shard is read block by block up to this offset, to find the rows that made a longer read fail.
        public long SearchEnd;
        public UInt128 DamagedRows;
        public int DamagedBlocks;

        public int PieceBytes => Offset < SearchEnd ? StripeLayout.BlockBytes : ReadBytes;

        public readonly List<DataExtent> Extents = [];

        public ObjectId Object => Entry.Object;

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
            if (!build.InObject)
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
            else if (
                build.OmapFrom is not null
                || (build.Deep && build.Offset < build.StoredBytes && build.Entry.IsReadable)
            )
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

                    DigestOmap(build);
                }
                else if (!DigestData(build))
                {
                    return false;
                }
            }
            else
            {
                build.Entries.Add(
                    build.DamagedRows == 0
                        ? build.Entry
                        : build.Entry with
                        {
                            Flags = build.Entry.Flags | ScrubEntryFlags.ReadError,
                            ReadableRows = ~build.DamagedRows,
                        }
                );
                build.InObject = false;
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
        host.Store.Fetcher.FetchOmap(state.Collection, build.Object, build.OmapFrom, OmapEntries + 1, wait);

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

        build.StoredBytes = size;
        size = state.Layout is null ? size : 0; // a shard's block map tells
        uint attributes = 0;
        PgVersion version = PgVersion.Zero;
        var flags = ScrubEntryFlags.NoVersion;
        foreach ((string name, ReadOnlyMemory<byte> value) in host.Store.GetAttributes(state.Collection, id))
        {
            if (name == GroupStore.VersionAttribute)
            {
                flags &= TryReadVersion(value.Span, out version) ? ~ScrubEntryFlags.NoVersion : ~ScrubEntryFlags.None;
                continue;
            }

            if (name == SnapSet.Attribute && id.Snapshot == ObjectId.NoSnapshot && SaysTombstone(value))
            {
                flags |= ScrubEntryFlags.Tombstone;
            }

            attributes = Crc32C.Compute(Encoding.UTF8.GetBytes(name), attributes);
            attributes = DigestLengths(attributes, name.Length, value.Length);
            ReadOnlySpan<byte> shared = value.Span;
            if (name == BlockMap.Attribute && state.Layout is not null)
            {
                flags |= IsOwnMap(shared, out size) ? 0 : ScrubEntryFlags.WrongShard;
                shared = shared[Math.Min(shared.Length, BlockMap.ShardAt + 1)..];
            }

            attributes = Crc32C.Compute(shared, attributes);
        }

        // A read has found this shard damaged, and it has not been rebuilt yet. It is no witness for the others.
        flags |= state.Layout is not null && state.Missing.ContainsKey(id) ? ScrubEntryFlags.ReadError : 0;

        build.Entry = new ScrubEntry(id, version, size, attributes, 0, 0, flags);
        build.InObject = true;
        build.Offset = 0;
        build.NextExtent = 0;
        (build.SearchEnd, build.DamagedRows, build.DamagedBlocks) = (0, 0, 0);
        build.OmapFrom = build.Deep ? [] : null;
        if (build.Deep)
        {
            host.Store.ListExtents(state.Collection, id, 0, build.StoredBytes, build.Extents);
        }
    }

    private bool IsOwnMap(ReadOnlySpan<byte> packed, out long size)
    {
        try
        {
            var map = new BlockMap(packed);
            size = map.Size;
            return map.Shard == state.Info.Shard;
        }
        catch (MalformedDataException)
        {
            size = 0;
            return false;
        }
    }

    private static bool SaysTombstone(ReadOnlyMemory<byte> packed)
    {
        try
        {
            return SnapSet.Peek(packed).IsTombstone;
        }
        catch (MalformedDataException)
        {
            return false; // the comparison tells
        }
    }

    private static bool TryReadVersion(ReadOnlySpan<byte> value, out PgVersion version)
    {
        version = PgVersion.Zero;
        if (value.Length != 13 || value[0] != 1)
        {
            return false;
        }

        var reader = new WireReader(value[1..]);
        version = reader.ReadPgVersion();
        return version != PgVersion.Zero;
    }

    private static uint DigestLengths(uint digest, int first, int second)
    {
        Span<byte> lengths = stackalloc byte[8];
        BinaryPrimitives.WriteInt32LittleEndian(lengths, first);
        BinaryPrimitives.WriteInt32LittleEndian(lengths[4..], second);
        return Crc32C.Compute(lengths, digest);
    }

    private void DigestOmap(ScrubBuild build)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        bool more = host.Store.ListOmap(state.Collection, build.Object, build.OmapFrom, OmapEntries, entries);
        uint digest = build.Entry.Omap;
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
        {
            digest = DigestLengths(digest, key.Length, value.Length);
            digest = Crc32C.Compute(key.Span, digest);
            digest = Crc32C.Compute(value.Span, digest);
        }

        build.Entry = build.Entry with { Omap = digest };
        build.OmapFrom = more ? [.. entries[^1].Key.Span, 0] : null;
    }

    // Returns false if a read goes on.
    private bool DigestData(ScrubBuild build)
    {
        while (
            build.NextExtent < build.Extents.Count
            && build.Offset >= build.Extents[build.NextExtent].Offset + build.Extents[build.NextExtent].Length
        )
        {
            build.NextExtent++;
        }

        long dataAt =
            build.NextExtent < build.Extents.Count ? build.Extents[build.NextExtent].Offset : build.StoredBytes;
        if (state.Layout is not null && build.Offset < dataAt)
        {
            build.Offset = dataAt; // holes add nothing to a shard's digest
            return true;
        }

        if (build.Offset < dataAt)
        {
            long left = Math.Min(dataAt - build.Offset, HoleBytes);
            build.Offset += left;
            uint digest = build.Entry.Data;
            for (; left > 0; left -= s_zeroes.Length)
            {
                digest = Crc32C.Compute(s_zeroes.AsSpan(0, (int)Math.Min(left, s_zeroes.Length)), digest);
            }

            build.Entry = build.Entry with { Data = digest };
            return true;
        }

        DataExtent extent = build.Extents[build.NextExtent];
        int length = (int)
            Math.Min(build.PieceBytes, Math.Min(extent.Offset + extent.Length, build.StoredBytes) - build.Offset);
        reads.Start(build, 0, build.Object, build.Offset, length);
        return false;
    }

    private void OnRead(ScrubBuild build, ReadStatus status, BufferSegment data)
    {
        if (status == ReadStatus.Ok && data.Length > 0)
        {
            build.Entry = state.Layout is null
                ? build.Entry with
                {
                    Data = Crc32C.Compute(data.Span, build.Entry.Data),
                }
                : build.Entry with
                {
                    ShardData = build.Entry.ShardData ^ ShardDigest.Of(build.Offset, data.Span),
                };
            build.Offset += data.Length;
        }
        else if (state.Layout is not null)
        {
            NoteDamage(build);
        }
        else
        {
            build.Entry = build.Entry with { Data = 0, Flags = build.Entry.Flags | ScrubEntryFlags.ReadError };
        }

        int length = data.Length;
        data.Buffer?.Release();
        if (!state.IsRemoved && ReferenceEquals(_build, build))
        {
            host.Counters.ScrubbedBytes += length;
            QueueNextTurn(build, (int)Math.Min(build.PieceBytes, Math.Max(0, build.StoredBytes - build.Offset)));
        }
    }

    // Shards that are damaged in different rows can be rebuilt from each other, so it matters where the damage is.
    private static void NoteDamage(ScrubBuild build)
    {
        if (build.Offset >= build.SearchEnd)
        {
            build.SearchEnd = build.Offset + ReadBytes;
        }
        else if (++build.DamagedBlocks <= MostDamagedBlocks)
        {
            build.DamagedRows |= UInt128.One << (int)(build.Offset / StripeLayout.BlockBytes % ScrubEntry.RowBits);
            build.Offset += StripeLayout.BlockBytes;
        }
        else
        {
            (build.DamagedRows, build.Offset) = (UInt128.MaxValue, build.StoredBytes);
        }
    }

    private void Finish(ScrubBuild build)
    {
        _build = null;
        built(
            build.Sequence,
            new ScrubMap(build.Entries, build.End) { HasShardDigests = build.Deep && state.Layout is not null }
        );
    }
}
