using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What all duties of a placement group look at: the map, who serves, and what this copy and the others hold.
/// </summary>
internal sealed class GroupState
{
    /// <summary>Before any time of the loop, and far enough from the end of the range to be subtracted from.</summary>
    public static readonly TimeSpan Never = TimeSpan.FromDays(-10_000);

    private static readonly TimeSpan s_strayPatience = TimeSpan.FromSeconds(60);

    private readonly IGroupEnvironment _host;
    private readonly ContentView? _content;

    public GroupState(IGroupEnvironment host, PgId id, ClusterMap map, PgInfo info, PgHistory history)
    {
        _host = host;
        Self = host.Self;
        Id = id;
        Collection = new CollectionId(id);
        Info = info;
        History = history;
        Map = map;
        Pool = map.FindPool(id.Pool)!;
        Invariant.Holds(Pool is not null, "a PG of a pool that the map does not have");
        HashBits = PgSplit.BitsOf(id.Seed, Pool.PgCount);
        Layout = Pool.Layout;
        HasCodedTier = map.HasCodedTier(Pool);
        _content = Layout is null ? null : new ContentView(host);
        PgMapping mapping = map.Locate(id);
        Up = mapping.Up;
        Acting = mapping.Acting;
        HasEnough = Map.AreEnough(Pool, Acting);
    }

    /// <summary>This OSD.</summary>
    public OsdId Self { get; }

    public PgId Id { get; }

    /// <summary>Where the store keeps this copy.</summary>
    public CollectionId Collection { get; }

    /// <summary>How objects are cut into shards; null where members keep whole copies.</summary>
    public StripeLayout? Layout { get; }

    /// <summary>How many members it takes to read an object: k of a code, and 1 of whole copies.</summary>
    public int DataShards => Layout?.DataShards ?? 1;

    /// <summary>The store as clients know its objects, for sizes, holes and shared blocks. In an erasure-coded PG the
    /// store itself shows one shard. Not to be kept beyond the present event.</summary>
    public IObjectStore Content => _content ?? _host.Store;

    /// <summary>This group's background work.</summary>
    public WorkOwner Work { get; } = new();

    /// <summary>What this copy has begun as a primary.</summary>
    public Beginnings Begun;

    // ---- From the map.

    public ClusterMap Map { get; private set; }

    public PoolInfo Pool { get; private set; }

    public OsdId[] Up { get; private set; }

    public OsdId[] Acting { get; private set; }

    /// <summary>Objects of this PG have so many low bits of the hash in common with the seed.</summary>
    public int HashBits { get; private set; }

    /// <summary>Of members to serve with, and at the sites that are required. The same throughout an
    /// interval.</summary>
    public bool HasEnough { get; private set; }

    /// <summary>A required site without a member.</summary>
    public string? LackingSite => Map.Stretch?.FindLacking(Acting);

    /// <summary>First epoch of the present interval.</summary>
    public Epoch Interval => History.SameIntervalSince;

    public OsdId Primary => Acting.Length > 0 ? Acting[0] : OsdId.None;

    public bool IsPrimary => Primary == Self;

    /// <summary>The version of the next entry that the primary writes.</summary>
    public PgVersion NextVersion => new(Interval, Info.LastUpdate.Number + 1);

    /// <summary>Whether objects may have a <see cref="SnapSet"/>: the pool has had snapshots or tiers.</summary>
    public bool HasSnapSets => Pool.SnapshotSequence > 0 || Pool.Tiering is not null;

    /// <summary>Whether the pool or another of its tiers is erasure-coded, so that objects have to fit there.</summary>
    public bool HasCodedTier { get; private set; }

    /// <summary>Whether the PG belongs to the directory of its pool, as all do in a pool without tiers.</summary>
    public bool IsDirectory => Pool.DirectoryId == Pool.Id;

    public bool IsMember => IsActing(Self) || Array.IndexOf(Up, Self) >= 0;

    /// <summary>The map has recorded that this primary serves in the present interval.</summary>
    public bool HasUpThru => Map.FindOsd(Self) is { } self && self.UpThru >= Interval;

    // ---- Where the group stands in the present interval.

    public GroupPhase Phase
    {
        get;
        set
        {
            if (field != value)
            {
                field = value;
                _host.Options.Observer?.OnGroupPhase(Id, value, Interval, Info.LastUpdate);
            }
        }
    } = GroupPhase.Replica;

    /// <summary>As a member that is not the primary: the interval was activated here. Its writes come only
    /// afterwards.</summary>
    public bool IsReplicaActive { get; set; }

    /// <summary>As such a member: writes wait for room on its disk. Backfill must not overtake them, or the copy would
    /// have objects that are newer than its log.</summary>
    public bool HasStalledWrites { get; set; }

    /// <summary>The copy is gone, or the daemon ends: whatever still completes is ignored.</summary>
    public bool IsRemoved { get; set; }

    /// <summary>As the primary: all members were found whole in this interval, and nothing else was found
    /// since.</summary>
    public bool IsClean { get; set; }

    /// <summary>As the primary: some member has no room for an object that it misses.</summary>
    public bool RecoveryLacksRoom { get; set; }

    /// <summary>Writes in flight that give objects up, or remove objects that members miss: those members still miss
    /// them.</summary>
    public int LostInFlight { get; set; }

    /// <summary>As the primary: objects that it has fetched, and would miss again after a crash.</summary>
    public int FetchedInFlight { get; set; }

    /// <summary>As the primary: takes operations of clients.</summary>
    public bool CanServe => Phase == GroupPhase.Active && HasEnough && (Map.Flags & ClusterFlags.Pause) == 0;

    /// <summary>As the primary: also takes writes. An erasure-coded PG reads with fewer members than that.</summary>
    public bool CanWrite => CanServe && Acting.Length >= Pool.MinSize;

    // ---- What this copy holds. All but Unfound is on disk as well.

    /// <summary>Its log entries are exactly those in (<see cref="PgInfo.LogTail"/>,
    /// <see cref="PgInfo.LastUpdate"/>].</summary>
    public PgInfo Info { get; }

    public PgHistory History { get; }

    public PgLog Log { get; } = new();

    /// <summary>Objects of which this copy lacks the version that the log says. Never holds an object that
    /// <see cref="Info"/> does not cover.</summary>
    public Dictionary<ObjectId, PgVersion> Missing { get; } = [];

    /// <summary>The collection still holds objects of an earlier copy, which are being removed. Until they are gone
    /// this copy covers no object, and a restart forgets it.</summary>
    public bool HasLeftovers { get; set; }

    /// <summary>Objects whose copy here cannot be read.</summary>
    public HashSet<ObjectId> Damaged { get; } = [];

    /// <summary>As the primary: objects that <see cref="PeerReads"/> has others read, with the number of such
    /// reads.</summary>
    public Dictionary<ObjectId, int> ReadOnPeers { get; } = [];

    /// <summary>Missing objects that nobody has whom the primary could ask.</summary>
    public HashSet<ObjectId> Unfound { get; } = [];

    /// <summary>As the primary: everybody who was asked in this interval, ordered by number so that nothing depends on
    /// arrival.</summary>
    public OsdTable<PeerState> Peers { get; } = new();

    public GroupHeader Header => new(Id, Map.Epoch, Interval);

    /// <summary>Begins a message about this PG in the present interval.</summary>
    /// <returns>The host's scratch writer.</returns>
    public WireWriter Begin()
    {
        WireWriter writer = _host.Scratch();
        Header.Encode(writer);
        return writer;
    }

    public void TakeMap(ClusterMap next, PoolInfo pool, PgMapping mapping)
    {
        Map = next;
        Pool = pool;
        HasCodedTier = Map.HasCodedTier(pool);
        Up = mapping.Up;
        Acting = mapping.Acting;
        HasEnough = Map.AreEnough(Pool, Acting);
        History.MapEpoch = next.Epoch;
        HashBits = PgSplit.BitsOf(Id.Seed, pool.PgCount);
    }

    public static bool Same(OsdId[] left, OsdId[] right) => left.AsSpan().SequenceEqual(right);

    /// <summary>An object's length for statistics; 0 if it is absent or its block map is garbled.</summary>
    public long EstimateSize(ObjectId id) =>
        Layout is not null ? BlockMap.OrNone(_host.Store, Collection, id).Size
        : _host.Store.TryStat(Collection, id, out long size) ? size
        : 0;

    /// <summary>Whether objects with a hash belong to this PG.</summary>
    public bool Holds(uint hash) => PgSplit.Holds(hash, Id.Seed, HashBits);

    /// <summary>Whether the OSDs of the up set act, and no others. Another one than the first may lead.</summary>
    public bool IsPlaced => LeaderChoice.HaveSameMembers(Up, Acting);

    public bool IsActing(OsdId osd) => Array.IndexOf(Acting, osd) >= 0;

    /// <summary>Whether another OSD is a member, or to become one.</summary>
    public bool IsTarget(OsdId osd) => osd != Self && (IsActing(osd) || Array.IndexOf(Up, osd) >= 0);

    // ---- What several duties ask.

    /// <summary>As the primary: some member is still being filled.</summary>
    public bool IsBackfilling
    {
        get
        {
            foreach (PeerState peer in Peers.Values)
            {
                if (peer.Backfill is not null)
                {
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>Whether any activated member lacks anything.</summary>
    public bool HasMissing
    {
        get
        {
            if (Missing.Count > 0 || LostInFlight > 0 || FetchedInFlight > 0)
            {
                return true;
            }

            foreach (PeerState peer in Peers.Values)
            {
                if (peer.IsActivated && (peer.Missing.Count > 0 || peer.Backfill is not null))
                {
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>Of all objects, here and on activated members.</summary>
    public long MissingCopies
    {
        get
        {
            long count = Missing.Count;
            foreach (PeerState peer in Peers.Values)
            {
                count += peer.IsActivated ? peer.Missing.Count : 0;
            }

            return count;
        }
    }

    /// <summary>Whether this copy or an activated member's lacks an object.</summary>
    public bool IsMissedByAnyone(ObjectId id)
    {
        if (Missing.ContainsKey(id))
        {
            return true;
        }

        foreach (PeerState peer in Peers.Values)
        {
            if (peer.IsActivated && peer.Missing.ContainsKey(id))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Whether the blocklist names the sender of an operation, or the owner of the lock it was sent
    /// under.</summary>
    public bool IsFenced(ClientOperation operation) =>
        !Map.Blocklist.IsEmpty
        && (
            Map.Blocklist.ContainsKey(operation.Id.Client)
            || (operation.LockOwner != 0 && Map.Blocklist.ContainsKey(operation.LockOwner))
        );

    /// <summary>Who may hold what is missing here and could not be asked: was a member since the PG was last clean, is
    /// not up, and nobody declared it lost.</summary>
    public List<OsdId> UnaskedHolders()
    {
        var holders = new SortedSet<OsdId>();
        foreach (PastInterval interval in History.Past)
        {
            foreach (OsdId osd in interval.Acting)
            {
                bool given = Map.FindOsd(osd) is not { } record || record.LostAt > interval.Last;
                bool asked =
                    osd == Self || (Map.IsUp(osd) && Peers.TryGetValue(osd, out PeerState? peer) && peer.HasInfo);
                if (!given && !asked)
                {
                    holders.Add(osd);
                }
            }
        }

        foreach (PeerState peer in Peers.Values)
        {
            if (!peer.HasInfo && Map.IsUp(peer.Osd))
            {
                holders.Add(peer.Osd);
            }
        }

        return [.. holders];
    }

    /// <summary>Whether to stop waiting for blocks from another OSD. A stray that has removed its copy says nothing,
    /// and only the primary knows that it has ordered that.</summary>
    public bool WillNotAnswer(OsdId osd, TimeSpan waited)
    {
        bool isRemoved = Peers.TryGetValue(osd, out PeerState? peer) && peer is { HasInfo: true, Exists: false };
        return osd != Self && (!Map.IsUp(osd) || (!IsTarget(osd) && (isRemoved || waited > s_strayPatience)));
    }

    /// <summary>Whether an OSD that can be asked may have copies of objects, in whatever version. One that is being
    /// filled has what it had until that is replaced.</summary>
    public bool MayHoldObjects(PeerState peer) =>
        peer.HasInfo && (peer.Exists || peer.IsActivated) && Map.IsUp(peer.Osd);
}
