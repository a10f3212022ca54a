using System.Buffers.Binary;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a group keeps of itself on disk, and the transactions that it submits. All duties put their changes into one
/// transaction, which whoever ends a step submits; commits complete in the order of submission, so a queue holds what
/// each one is for.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="completion">Told when a transaction is durable.</param>
internal sealed class GroupStore(IPlacementGroupHost host, GroupState state, IStoreCompletion completion)
{
    /// <summary>Attribute with an object's version.</summary>
    public const string VersionAttribute = "_";

    public const string InfoAttribute = "info";
    public const string HistoryAttribute = "history";
    public const string RemovingAttribute = "removing";

    /// <summary>Holds info, history and missing set; the log is the collection's. Client objects have a name, so this
    /// id is free; it sorts first.</summary>
    public static readonly ObjectId MetaObject = new("", 0, 0);

    private readonly Queue<PendingCommit> _commits = new();
    private readonly GroupPools _pools = host.Pools;
    private HashSet<ulong>? _refused;
    private Transaction? _open;

    /// <summary>Reads, encodes and undoes shards; null where members keep whole copies. Set once.</summary>
    public ErasureParts? Erasure { get; set; }

    /// <summary>Removed objects that peering may still have to bring back.</summary>
    public KeptRemovals Removed => field ??= new KeptRemovals(host, state, this);

    /// <summary>What volumes take in this copy.</summary>
    public UsageCounters Usage { get; } = new(host, state);

    /// <summary>Which objects of this copy have lost bytes.</summary>
    public LossIndex Losses { get; } = new(host, state);

    /// <summary>Objects whose versions may hold the same block twice in this copy.</summary>
    public UnsharedObjects Unshared { get; } = new(host, state);

    /// <summary>What is known to be equal on all members, and what has moved since.</summary>
    public ReceiptBook Receipts { get; } = new(host, state);

    /// <summary>What the next submission carries out. Not to be kept beyond that: it is another group's then.</summary>
    public Transaction Transaction => _open ??= _pools.TakeTransaction();

    /// <summary>Of the newest submission.</summary>
    public ulong LastToken { get; private set; }

    /// <summary>Submissions that are not durable yet.</summary>
    public int PendingCommits => _commits.Count;

    /// <summary>Whether a copy of an object is on its way to this disk.</summary>
    public bool IsTakingCopy => _commits.Any(commit => commit.Kind == CommitKind.PushApplied);

    private ulong NextToken(CommitKind kind, OsdId peer = default, PgVersion version = default, object? subject = null)
    {
        ulong token = ++LastToken;
        _commits.Enqueue(
            new PendingCommit(token, kind, state.History.SameIntervalSince, peer, version, subject, host.Now)
        );
        return token;
    }

    /// <summary>The transaction is cleared in any case.</summary>
    public bool TrySubmit(CommitKind kind, OsdId peer = default, PgVersion version = default, object? subject = null)
    {
        ulong token = NextToken(kind, peer, version, subject);
        Transaction transaction = Transaction;
        Losses.BeforeSubmit(transaction);
        Usage.BeforeSubmit(transaction);
        bool applied = host.Submit(completion, transaction, token);
        Usage.AfterSubmit(applied);
        if (!applied)
        {
            (_refused ??= []).Add(token); // what stands in the queue for it must not be taken for a commit
        }

        _pools.Return(transaction);
        _open = null;
        return applied;
    }

    /// <summary>Takes out the next transaction that is durable, in the order of submission.</summary>
    /// <param name="token">The newest durable one.</param>
    /// <param name="commit">What it was for.</param>
    public bool TryTakeCommit(ulong token, out PendingCommit commit)
    {
        while (_commits.TryPeek(out commit) && commit.Token <= token)
        {
            _commits.Dequeue();
            if (_refused?.Remove(commit.Token) != true)
            {
                host.Counters.CommitLatency.Add(host.Now - commit.SubmittedAt);
                return true;
            }
        }

        return false;
    }

    /// <summary>For small metadata that must go through: a disk too full for it cannot go on.</summary>
    public void SubmitMeta(
        CommitKind kind = CommitKind.None,
        OsdId peer = default,
        PgVersion version = default,
        object? subject = null
    )
    {
        if (!TrySubmit(kind, peer, version, subject))
        {
            throw new StoreFullException($"pg {state.Id}: no room for the group's own metadata");
        }
    }

    public void PersistInfo()
    {
        WireWriter writer = host.Scratch();
        state.Info.Encode(writer, isStored: true);
        Transaction.SetAttribute(state.Collection, MetaObject, InfoAttribute, writer.ToArray());
    }

    /// <summary>All members have the entries up to a version: submits that, unless it is known.</summary>
    public void NoteAcknowledged(PgVersion version)
    {
        if (state.Info.TryAcknowledge(version))
        {
            PersistInfo();
            SubmitMeta();
        }
    }

    public void PersistHistory()
    {
        WireWriter writer = host.Scratch();
        state.History.Encode(writer, isStored: true);
        Transaction.SetAttribute(state.Collection, MetaObject, HistoryAttribute, writer.ToArray());
    }

    public byte[] ObjectKey(char letter, ObjectId id)
    {
        WireWriter writer = host.Scratch();
        writer.WriteByte((byte)letter);
        id.Encode(writer);
        return writer.ToArray();
    }

    /// <summary>The version of this OSD's copy, transactions under way included; Zero if there is none.</summary>
    public PgVersion VersionOf(ObjectId id)
    {
        if (!host.Store.TryGetAttribute(state.Collection, id, VersionAttribute, out ReadOnlyMemory<byte> value))
        {
            return PgVersion.Zero;
        }

        var reader = new WireReader(value.Span);
        reader.ReadVersion(1, "object version");
        return reader.ReadPgVersion();
    }

    /// <summary>The version that an object should have here, whether it is missing or not.</summary>
    public PgVersion LoggedVersionOf(ObjectId id) =>
        state.Missing.TryGetValue(id, out PgVersion need) ? need : VersionOf(id);

    /// <summary>As <see cref="VersionOf"/>, but Zero if the object is another shard than this copy is now.</summary>
    public PgVersion OwnVersionOf(ObjectId id)
    {
        PgVersion version = VersionOf(id);
        return version != PgVersion.Zero && IsOtherShard(id) ? PgVersion.Zero : version;
    }

    /// <summary>Whether an object has data, and is another shard than this copy is now, or does not say
    /// which.</summary>
    public bool IsOtherShard(ObjectId id) =>
        state.Layout is not null
        && (
            !BlockMap.TryOf(host.Store, state.Collection, id, out BlockMap map)
            || (map.Shard != PgInfo.NoShard && map.Shard != state.Info.Shard)
        );

    /// <summary>Whether an object is a shard whose <see cref="BlockMap"/> cannot be read.</summary>
    public bool HasGarbledMap(ObjectId id) =>
        state.Layout is not null && BlockMap.IsGarbled(host.Store, state.Collection, id);

    public void SetVersion(Transaction transaction, ObjectId id, PgVersion version)
    {
        Span<byte> value = stackalloc byte[13];
        value[0] = 1;
        BinaryPrimitives.WriteUInt32LittleEndian(value[1..], version.Epoch.Value);
        BinaryPrimitives.WriteUInt64LittleEndian(value[5..], version.Number);
        transaction.SetAttribute(state.Collection, id, VersionAttribute, value);
    }

    /// <summary>Removes an object here, and what the index says of it.</summary>
    public void RemoveObject(ObjectId id)
    {
        if (
            id.Snapshot == ObjectId.NoSnapshot
            && host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
        )
        {
            SnapshotIndex.Update(Transaction, state.Collection, id, packed.Span, default);
        }

        Transaction.Remove(state.Collection, id);
    }

    /// <summary>Marks a copy as one that answers for nothing and is being removed.</summary>
    public static void MarkForRemoval(Transaction transaction, PgId id)
    {
        var collection = new CollectionId(id);
        transaction.Touch(collection, MetaObject);
        transaction.SetAttribute(collection, MetaObject, RemovingAttribute, new byte[] { 1 });
    }

    /// <summary>The old copy is gone, and the collection is a new copy's.</summary>
    public static void UnmarkForRemoval(Transaction transaction, PgId id) =>
        transaction.RemoveAttribute(new CollectionId(id), MetaObject, RemovingAttribute);

    /// <summary>Whether the removal of a copy had begun.</summary>
    public static bool IsMarkedForRemoval(IObjectStore store, PgId id) =>
        store.TryGetAttribute(new CollectionId(id), MetaObject, RemovingAttribute, out _);
}
