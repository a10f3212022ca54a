using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

// How a group comes to be: made anew, or read from the disk.
internal sealed partial class PlacementGroup
{
    /// <summary>Makes a new, empty copy of a PG and persists it.</summary>
    public static PlacementGroup Create(
        IPlacementGroupHost host,
        PgId id,
        ClusterMap map,
        PgHistory history,
        bool hasLeftovers
    )
    {
        var group = new PlacementGroup(host, id, map, new PgInfo(isComplete: !hasLeftovers), history);
        group.State.HasLeftovers = hasLeftovers;
        group._store.Transaction.CreateCollection(group.State.Collection);
        group._store.Transaction.Touch(group.State.Collection, GroupStore.MetaObject);
        group._recount.OnCreated(group._store.Transaction);
        group._store.Unshared.Persist(group._store.Transaction);
        group._store.PersistHistory();
        group._store.PersistInfo();
        group._store.SubmitMeta();
        return group;
    }

    /// <summary>The objects of the earlier copy are gone from the collection.</summary>
    public void OnLeftoversGone()
    {
        _state.HasLeftovers = false;
        _targetSlots.OnLeftoversGone();
        bool isUndecided = _state.Phase is GroupPhase.GetInfo or GroupPhase.Down or GroupPhase.Incomplete;
        if (isUndecided && _state.Info.LastUpdate == PgVersion.Zero)
        {
            // No object and no log: this is a new copy like any other, with which a PG goes on whose data was given up.
            _state.Info.CompleteAsEmpty();
            _store.PersistInfo();
            _store.SubmitMeta();
        }
    }

    /// <summary>Loads a PG from the store, as of the map it last took account of.</summary>
    /// <returns>The group, or null if the collection holds no PG (its creation never became durable).</returns>
    public static PlacementGroup? Load(IPlacementGroupHost host, PgId id, Func<Epoch, ClusterMap?> mapAt)
    {
        var collection = new CollectionId(id);
        if (
            !host.Store.TryGetAttribute(
                collection,
                GroupStore.MetaObject,
                GroupStore.InfoAttribute,
                out ReadOnlyMemory<byte> infoBytes
            )
            || !host.Store.TryGetAttribute(
                collection,
                GroupStore.MetaObject,
                GroupStore.HistoryAttribute,
                out ReadOnlyMemory<byte> historyBytes
            )
        )
        {
            return null;
        }

        var infoReader = new WireReader(infoBytes.Span);
        var historyReader = new WireReader(historyBytes.Span);
        PgInfo info = PgInfo.Decode(ref infoReader, isStored: true);
        PgHistory history = PgHistory.Decode(ref historyReader, isStored: true);
        ClusterMap? map = mapAt(history.MapEpoch);
        if (map is null || !map.Contains(id))
        {
            throw new MalformedDataException(
                $"pg {id} was last at map {history.MapEpoch}, which the disk no longer has"
            );
        }

        var group = new PlacementGroup(host, id, map, info, history);
        group.LoadRecords();
        return group;
    }

    private void LoadRecords()
    {
        foreach (
            (ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in _host.Store.AllOmap(
                _state.Collection,
                GroupStore.MetaObject
            )
        )
        {
            LoadOmap(key.Span, value.Span);
        }

        _log.Load();
        _store.Usage.Load();
        _store.Unshared.Load();
        _store.Losses.Load();
        _recount.OnLoaded();
        _receipts.LoadDoubt();
        _receiver.DropParts();
    }

    private void LoadOmap(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var keyReader = new WireReader(key[1..]);
        var valueReader = new WireReader(value);
        switch ((char)key[0])
        {
            case 'B':
                _faults.LoadDamaged(ObjectId.Decode(ref keyReader));
                break;
            case 'D' or 'L':
                _log.LoadOld((char)key[0], key[1..], ref valueReader);
                break;
            case KeptRemovals.Letter:
                _store.Removed.Add(ObjectId.Decode(ref keyReader), valueReader.ReadPgVersion());
                break;
            case 'M':
                _faults.LoadMissing(ObjectId.Decode(ref keyReader), valueReader.ReadPgVersion());
                break;
            case 'R':
                _receipts.LoadReceipts(ref valueReader);
                break;
            case 'S':
                _faults.LoadFinding(ScrubFinding.Decode(ref valueReader));
                break;
            case 'T':
                _receiver.Load(ObjectId.Decode(ref keyReader));
                break;
            default:
                throw new MalformedDataException($"pg {_state.Id}: metadata key of unknown kind {key[0]}");
        }
    }
}
