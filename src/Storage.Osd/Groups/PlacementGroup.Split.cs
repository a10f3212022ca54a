using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

// Splitting: the pool's pg_num grew, and some of this PG's objects belong to other PGs now. Every OSD splits its own
// copy, whatever state that is in, when it takes the map; what comes out depends on the copy and the two pg_nums alone.
// Parent and children start a new interval and peer as ever, each with the parent's past.
internal sealed partial class PlacementGroup
{
    private const int IndexBatch = 4096;

    // The interval has ended and the new map is taken. Each child is made by one transaction, and the parent comes
    // last. A process that dies in between finds the parent by an older map than the children that it has already, and
    // makes the others. Objects and the snapshot index follow in the background (PendingSplits). Until an upgrade is
    // finished they are moved here, because the older release would not look for them in the parent's collection.
    private void Split(List<uint> seeds, int countBefore, GroupPhase phaseBefore, bool wasBackfilling)
    {
        NoteSplit(phaseBefore, wasBackfilling);
        _recount.BeforeSplit();
        _receiver.DropParts();
        _store.Erasure?.Undo.BeforeSplit();

        int bitsBefore = PgSplit.BitsOf(_state.Id.Seed, countBefore);
        long objects = _state.Info.Objects,
            bytes = _state.Info.Bytes;
        bool areEstimated = _state.Info.CountsEstimated || objects > 0 || bytes != 0;
        var children = new List<PlacementGroup>(seeds.Count);
        foreach (uint seed in seeds)
        {
            // Objects spread evenly over hashes; the next primary counts.
            var id = new PgId(_state.Id.Pool, seed);
            int halvings = Math.Min(PgSplit.BitsOf(seed, _state.Pool.PgCount) - bitsBefore, 62);
            _state.Info.TakeCounts(
                _state.Info.Objects - (objects >> halvings),
                _state.Info.Bytes - (bytes >> halvings),
                areEstimated
            );
            if (!_host.Hosts(id))
            {
                children.Add(MakeChild(id, objects >> halvings, bytes >> halvings));
            }
        }

        if (_host.SplitsInBackground)
        {
            _host.Splits.Begin(_store.Transaction, new IndexSweep(_state.Collection, _state.HashBits));
        }
        else
        {
            ForgetIndexEntries();
        }

        KeepOwn();
        _store.PersistInfo();
        _store.PersistHistory();
        _store.SubmitMeta();
        _operations.Abandon();
        _operations.RerouteForeign();
        foreach (PlacementGroup child in children)
        {
            _host.Added(child);
        }
    }

    private void NoteSplit(GroupPhase phaseBefore, bool wasBackfilling)
    {
        _host.Reached(RarePath.GroupSplit);
        if (phaseBefore is not (GroupPhase.Replica or GroupPhase.Active))
        {
            _host.Reached(RarePath.SplitWhilePeering);
        }

        if (wasBackfilling || !_state.Info.IsComplete)
        {
            _host.Reached(RarePath.SplitWhileBackfilling);
        }

        if (!_state.Map.IsUp(_state.Self))
        {
            _host.Reached(RarePath.SplitOnReturningOsd);
        }
    }

    private PlacementGroup MakeChild(PgId id, long objects, long bytes)
    {
        var child = new PlacementGroup(_host, id, _state.Map, _state.Info.Copy(), _state.History.Copy());
        child._lease.SharedUntil = _lease.SharedUntil;
        child._lease.Keep(_lease.PromisedUntil); // it was given for these objects too
        child.State.Info.TakeCounts(objects, bytes, _state.Info.CountsEstimated);
        child._store.Transaction.CreateCollection(child.State.Collection);
        HandObjectsTo(child);
        Transaction transaction = child._store.Transaction;
        transaction.Touch(child.State.Collection, GroupStore.MetaObject);
        _state.Log.CopyTo(child.State.Log, id.Seed, child.State.HashBits);
        child._log.PersistForgotten();
        child._log.AppendDuplicates([.. child.State.Log.Duplicates]);
        foreach (PgLogEntry entry in child.State.Log.Entries)
        {
            child._log.Append(entry);
        }

        foreach ((ObjectId missing, PgVersion need) in _state.Missing)
        {
            if (child.State.Holds(missing.Hash))
            {
                child._faults.SetMissing(missing, need);
            }
        }

        foreach (ObjectId damaged in _state.Damaged)
        {
            if (child.State.Holds(damaged.Hash))
            {
                child._faults.Inherit(damaged);
            }
        }

        foreach (ScrubFinding finding in _faults.Findings.Values)
        {
            if (child.State.Holds(finding.Object.Hash))
            {
                child._faults.SetFinding(finding);
            }
        }

        child._faults.UpdateScrubErrors();
        child._store.Losses.Inherit(_store.Losses, transaction);
        child._store.Unshared.Inherit(_store.Unshared, transaction);
        child._store.Removed.Inherit(_store.Removed);
        child._receipts.Inherit(_receipts, transaction);

        child._store.PersistInfo();
        child._store.PersistHistory();
        child._store.SubmitMeta();
        return child;
    }

    private void HandObjectsTo(PlacementGroup child)
    {
        GroupState taker = child.State;
        if (_state.HasLeftovers)
        {
            return; // this copy has no objects of its own
        }

        if (_host.SplitsInBackground)
        {
            _host.Splits.HandOver(child._store.Transaction, _state.Collection, taker.Collection, taker.HashBits);
            return;
        }

        CopyIndexEntries(child);
        child._store.Transaction.SplitCollection(_state.Collection, taker.HashBits, taker.Id.Seed, taker.Collection);
    }

    // A long index takes several transactions. A collection without the PG's own record is no PG: should the process
    // die now, it is filled again.
    private void CopyIndexEntries(PlacementGroup child)
    {
        ListIndex(keys =>
        {
            foreach (ReadOnlyMemory<byte> key in keys)
            {
                if (child.State.Holds(SnapshotIndex.IdOf(key.Span).Hash))
                {
                    child._store.Transaction.SetOmap(
                        child.State.Collection,
                        SnapshotIndex.Object,
                        key,
                        ReadOnlyMemory<byte>.Empty
                    );
                }
            }

            if (child._store.Transaction.Count > 1)
            {
                child._store.SubmitMeta();
            }
        });
    }

    private void ForgetIndexEntries() =>
        ListIndex(keys =>
        {
            foreach (ReadOnlyMemory<byte> key in keys)
            {
                if (!_state.Holds(SnapshotIndex.IdOf(key.Span).Hash))
                {
                    _store.Transaction.RemoveOmap(_state.Collection, SnapshotIndex.Object, key);
                }
            }

            if (_store.Transaction.Count > 0)
            {
                _store.SubmitMeta();
            }
        });

    private void ListIndex(Action<IEnumerable<ReadOnlyMemory<byte>>> page)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        byte[] from = [];
        bool more = true;
        while (more)
        {
            entries.Clear();
            more = _host.Store.ListOmap(_state.Collection, SnapshotIndex.Object, from, IndexBatch, entries);
            if (entries.Count > 0)
            {
                from = [.. entries[^1].Key.Span, 0];
                page(entries.Select(entry => entry.Key));
            }
        }
    }

    // Takes what went to the children out of log, duplicates, missing set and what is known to be bad.
    private void KeepOwn()
    {
        var own = new PgLog();
        bool changed = !_state.Log.CopyTo(own, _state.Id.Seed, _state.HashBits);
        _state.Log.Clear();
        own.CopyTo(_state.Log, _state.Id.Seed, _state.HashBits);
        if (changed)
        {
            _log.Rewrite();
        }

        _faults.KeepOwn();
        _store.Removed.KeepOwn();
    }
}
