using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What whoever is asked does for a primary that mends an object: tells which blocks of its copy cannot be read, sends
/// blocks, and takes those that fit.
/// </summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows which copies cannot be read.</param>
/// <param name="reads">Reads the objects' data.</param>
/// <param name="rules">Tells who leads the mending.</param>
/// <param name="receiver">May have parts of an object that is whole again.</param>
/// <param name="answers">Takes the answers where this OSD is the primary.</param>
internal sealed class DamagedCopies(
    IGroupMessages host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    StoreReads reads,
    TransferRules rules,
    ObjectReceiver receiver,
    IMendingAnswers answers
)
{
    private const int DamageScanBytes = 64 << 10;
    public const int MostMendedBlocks = 64;

    // Reads the whole of a copy, to find what cannot be read.
    private sealed class DamageScan(DamagedCopies copies, OsdId asker, ObjectId id, PgVersion version, Epoch interval)
        : IReadOwner
    {
        public OsdId Asker { get; } = asker;

        public ObjectId Object { get; } = id;

        public PgVersion Version { get; } = version;

        public Epoch Interval { get; } = interval;

        public readonly Queue<DataExtent> Ranges = new();

        public readonly List<uint> Damaged = [];

        public DataExtent Current;

        public bool Running;

        public bool Reading;

        public void OnRead(int index, ReadStatus status, BufferSegment data) =>
            copies.OnDamageScanRead(this, status, data);
    }

    // Reads blocks of a copy for whoever mends another one.
    private sealed class BlockFetch(
        DamagedCopies copies,
        OsdId asker,
        ObjectId wanted,
        PgVersion version,
        List<uint> blocks,
        Epoch interval
    ) : IReadOwner
    {
        public OsdId Asker { get; } = asker;

        public ObjectId Wanted { get; } = wanted;

        /// <summary>The version of the copy, Zero if nothing is to be concluded from it.</summary>
        public PgVersion Version { get; } = version;

        public List<uint> Blocks { get; } = blocks;

        public Epoch Interval { get; } = interval;

        public readonly BufferSegment[] Data = new BufferSegment[blocks.Count];

        public int Pending = 1;

        public void OnRead(int index, ReadStatus status, BufferSegment data) =>
            copies.OnFetchRead(this, index, status, data);
    }

    public void HandleDamageRequest(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        if (from == state.Primary)
        {
            ScanForDamage(from, id, version);
        }
    }

    public void ScanForDamage(OsdId asker, ObjectId id, PgVersion version)
    {
        var scan = new DamageScan(this, asker, id, version, state.History.SameIntervalSince);
        if (store.VersionOf(id) != version || !host.Store.TryStat(state.Collection, id, out long size))
        {
            FinishDamageScan(scan, false);
            return;
        }

        var extents = new List<DataExtent>();
        host.Store.ListExtents(state.Collection, id, 0, size, extents);
        foreach (DataExtent extent in extents)
        {
            for (long offset = extent.Offset; offset < extent.Offset + extent.Length; offset += DamageScanBytes)
            {
                scan.Ranges.Enqueue(
                    new DataExtent(offset, Math.Min(DamageScanBytes, extent.Offset + extent.Length - offset))
                );
            }
        }

        ContinueDamageScan(scan);
    }

    private void ContinueDamageScan(DamageScan scan)
    {
        if (scan.Running)
        {
            return; // the loop below goes on
        }

        scan.Running = true;
        while (!scan.Reading && scan.Ranges.TryDequeue(out scan.Current))
        {
            scan.Reading = true;
            reads.Start(scan, 0, scan.Object, scan.Current.Offset, (int)scan.Current.Length);
        }

        scan.Running = false;
        if (!scan.Reading)
        {
            FinishDamageScan(scan, true);
        }
    }

    private void OnDamageScanRead(DamageScan scan, ReadStatus status, BufferSegment data)
    {
        data.Buffer?.Release();
        scan.Reading = false;
        if (state.IsRemoved || scan.Interval != state.History.SameIntervalSince)
        {
            return;
        }

        if (status == ReadStatus.NotFound)
        {
            FinishDamageScan(scan, false);
            return;
        }

        if (status != ReadStatus.Ok)
        {
            if (scan.Current.Length <= StoreLimits.BlockSize)
            {
                scan.Damaged.Add((uint)(scan.Current.Offset / StoreLimits.BlockSize));
            }
            else
            {
                for (long offset = 0; offset < scan.Current.Length; offset += StoreLimits.BlockSize)
                {
                    scan.Ranges.Enqueue(
                        new DataExtent(
                            scan.Current.Offset + offset,
                            Math.Min(StoreLimits.BlockSize, scan.Current.Length - offset)
                        )
                    );
                }
            }
        }

        ContinueDamageScan(scan);
    }

    private void FinishDamageScan(DamageScan scan, bool exists)
    {
        bool whole = exists && scan.Damaged.Count == 0;
        if (
            whole
            && state.Damaged.Contains(scan.Object)
            && state.Missing.TryGetValue(scan.Object, out PgVersion need)
            && need == scan.Version
        )
        {
            faults.ClearMissing(scan.Object);
            receiver.Forget(scan.Object); // what another copy sent before it turned out to be damaged too

            store.PersistInfo();
            store.SubmitMeta();
            host.StateChanged();
        }

        if (scan.Damaged.Count > 0)
        {
            faults.MarkDamaged(scan.Object);
        }

        scan.Damaged.Sort();
        List<uint> damaged = scan.Damaged;
        whole = whole && !state.Missing.ContainsKey(scan.Object);
        if (scan.Asker == state.Self)
        {
            answers.OnDamageKnown(state.Self, scan.Object, scan.Version, whole, damaged);
            return;
        }

        WireWriter body = state.Begin();
        scan.Object.Encode(body);
        body.WriteVersion(scan.Version);
        body.WriteBoolean(whole);
        WriteBlocks(body, damaged);
        host.Answer(scan.Asker, OsdMessageType.DamageReply, body);
    }

    public static void WriteBlocks(WireWriter body, List<uint> blocks)
    {
        body.WriteInt32(blocks.Count);
        foreach (uint block in blocks)
        {
            body.WriteUInt32(block);
        }
    }

    public static List<uint> ReadBlocks(ref WireReader reader)
    {
        int count = reader.ReadCount(4);
        var blocks = new List<uint>(count);
        for (int i = 0; i < count; i++)
        {
            blocks.Add(reader.ReadUInt32());
        }

        return blocks;
    }

    // A clone shares its bytes with the object that it was made of, which may not have been cloned elsewhere.
    private static int VersionsOf(ObjectId id) => id.Snapshot == ObjectId.NoSnapshot ? 1 : 2;

    /// <summary>In how many ways a copy is asked for blocks: for those of each version, and then for the disk blocks of
    /// each version's compressed pieces.</summary>
    public static int CandidatesOf(ObjectId id, ClusterMap map) =>
        VersionsOf(id) * (map.Level >= FormatLevel.PackedBlocks ? 2 : 1);

    private static ObjectId CandidateOf(ObjectId id, int candidate) =>
        candidate == 0 ? id : id.WithSnapshot(ObjectId.NoSnapshot);

    public void HandleBlocksRequest(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        int candidate = reader.ReadByte();
        List<uint> blocks = ReadBlocks(ref reader);
        if (from == state.Primary && blocks.Count <= MostMendedBlocks && candidate < 2 * VersionsOf(id))
        {
            FetchBlocks(from, id, candidate, blocks);
        }
    }

    public void FetchBlocks(OsdId asker, ObjectId id, int candidate, List<uint> blocks)
    {
        if (candidate >= VersionsOf(id))
        {
            Epoch interval = state.Interval;
            PackedBlocks
                .ReadAsync(host.Store, state.Collection, CandidateOf(id, candidate - VersionsOf(id)), blocks, found =>
                    AnswerFetch(asker, id, PgVersion.Zero, interval, found)
                )
                .Watch();
            return;
        }

        // A copy that is missing for any other reason than damage may be anything.
        bool isVersion =
            candidate == 0
            && (
                !state.Missing.TryGetValue(id, out PgVersion need)
                || (state.Damaged.Contains(id) && need == store.VersionOf(id))
                || need > store.VersionOf(id)
            );
        var fetch = new BlockFetch(
            this,
            asker,
            id,
            isVersion ? store.VersionOf(id) : PgVersion.Zero,
            blocks,
            state.History.SameIntervalSince
        );
        for (int i = 0; i < blocks.Count; i++)
        {
            fetch.Pending++;
            reads.Start(
                fetch,
                i,
                CandidateOf(id, candidate),
                (long)blocks[i] * StoreLimits.BlockSize,
                StoreLimits.BlockSize
            );
        }

        EndFetchRead(fetch);
    }

    private void OnFetchRead(BlockFetch fetch, int index, ReadStatus status, BufferSegment data)
    {
        if (status == ReadStatus.Ok)
        {
            fetch.Data[index] = data;
        }

        EndFetchRead(fetch);
    }

    private void EndFetchRead(BlockFetch fetch)
    {
        if (--fetch.Pending > 0)
        {
            return;
        }

        var found = new List<(uint Block, BufferSegment Data)>();
        for (int i = 0; i < fetch.Blocks.Count; i++)
        {
            if (!fetch.Data[i].IsEmpty)
            {
                found.Add((fetch.Blocks[i], fetch.Data[i]));
            }
        }

        AnswerFetch(fetch.Asker, fetch.Wanted, fetch.Version, fetch.Interval, found);
        StoreReads.Release(fetch.Data);
    }

    private void AnswerFetch(
        OsdId asker,
        ObjectId id,
        PgVersion version,
        Epoch interval,
        List<(uint Block, BufferSegment Data)> found
    )
    {
        if (state.IsRemoved || interval != state.Interval)
        {
            return;
        }

        if (asker == state.Self)
        {
            answers.OnBlocksFound(state.Self, id, version, found);
        }
        else
        {
            SendBlocks(asker, OsdMessageType.BlocksReply, id, version, null, found);
        }
    }

    public void SendBlocks(
        OsdId to,
        Storage.Messaging.MessageType type,
        ObjectId id,
        PgVersion version,
        TouchedRange? touched,
        List<(uint Block, BufferSegment Data)> found
    )
    {
        WireWriter body = state.Begin();
        id.Encode(body);
        body.WriteVersion(version);
        if (touched is { } range)
        {
            body.WriteInt64(range.From);
            body.WriteInt64(range.To);
        }

        body.WriteInt32(found.Count);
        var data = new BufferSegment[found.Count];
        for (int i = 0; i < found.Count; i++)
        {
            body.WriteUInt32(found[i].Block);
            body.WriteInt32(found[i].Data.Length);
            data[i] = found[i].Data;
        }

        if (state.IsPrimary)
        {
            host.Send(to, type, body, data);
        }
        else
        {
            host.Answer(to, type, body, data);
        }
    }

    private static TouchedRange ReadTouched(ref WireReader reader) => new(reader.ReadInt64(), reader.ReadInt64());

    // The segments are parts of the message's data, without references of their own.
    public List<(uint Block, BufferSegment Data)> ReadFound(ref WireReader reader, BufferSegment data)
    {
        int count = reader.ReadCount(8);
        var found = new List<(uint Block, BufferSegment Data)>(count);
        int used = 0;
        for (int i = 0; i < count; i++)
        {
            uint block = reader.ReadUInt32();
            int length = reader.ReadInt32();
            if (length is < 1 or > StoreLimits.BlockSize || length > data.Length - used)
            {
                throw new MalformedDataException(
                    $"pg {state.Id}: a block of {length} bytes, and {data.Length - used} bytes of data are left"
                );
            }

            found.Add((block, data.Slice(used, length)));
            used += length;
        }

        return found;
    }

    public void HandleMend(OsdId from, ref WireReader reader, BufferSegment data)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        TouchedRange touched = ReadTouched(ref reader);
        List<(uint Block, BufferSegment Data)> found = ReadFound(ref reader, data);
        if (from == state.Primary)
        {
            Mend(from, id, version, touched, found);
        }
    }

    public void Mend(
        OsdId asker,
        ObjectId id,
        PgVersion version,
        TouchedRange touched,
        List<(uint Block, BufferSegment Data)> found
    )
    {
        // Shards are mended in the course of a survey, and the next survey sees what has come of it.
        bool isAnswered = rules.UsesMender;
        if (PackedBlocks.Are(found))
        {
            Epoch interval = state.Interval;
            PackedBlocks
                .MendAsync(host.Store, state.Collection, id, found, _ =>
                {
                    if (isAnswered && !state.IsRemoved && interval == state.Interval)
                    {
                        ScanForDamage(asker, id, version);
                    }
                })
                .Watch();
            return;
        }

        if (store.VersionOf(id) == version)
        {
            int mended = 0;
            foreach ((uint block, BufferSegment data) in found)
            {
                PageBuffer page = BufferPool.Shared.Rent(StoreLimits.BlockSize);
                BufferSegment content = page.Slice(0, StoreLimits.BlockSize);
                content.Span.Clear();
                data.Span.CopyTo(content.Span);

                mended += host.Store.TryMend(
                    state.Collection,
                    id,
                    (long)block * StoreLimits.BlockSize,
                    content,
                    touched.From,
                    touched.To,
                    store.Transaction
                )
                    ? 1
                    : 0;
                page.Release();
            }

            if (mended > 0)
            {
                host.Reached(RarePath.BlocksMended);
                store.Unshared.Add(id, store.Transaction); // each version that had the bad block gets its own
                if (store.TrySubmit(isAnswered ? CommitKind.Mended : CommitKind.None, asker, version, id))
                {
                    return; // how it stands is told once that is durable
                }
            }
        }

        if (isAnswered)
        {
            ScanForDamage(asker, id, version);
        }
    }
}
