using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Osd.Protocol;

namespace Storage.Osd;

// Following the map: where one interval ends and the next begins.
internal sealed partial class PlacementGroup
{
    private bool _intervalChanged = true;

    /// <summary>Takes account of the next map; the pool must still exist. <see cref="PlacementGroup.ApplyMap"/> follows
    /// after the last one of a batch.</summary>
    public void AdvanceMap(ClusterMap next)
    {
        Invariant.Holds(next.Epoch == _state.Map.Epoch.Next, "a PG follows the map but skips an epoch");
        PgMapping mapping = next.Locate(_state.Id);
        PoolInfo pool = next.FindPool(_state.Id.Pool)!;
        (GroupPhase phase, bool backfilling, int count) = (_state.Phase, _state.IsBackfilling, _state.Pool.PgCount);
        if (IntervalChanges(_state.Id, _state.Map, next, _state.Pool, pool, _state.Up, _state.Acting, mapping))
        {
            if (
                MaybeWentActive(_state.Map, _state.Pool, _state.Acting, _state.History.SameIntervalSince)
                || (_state.History.IntervalUncertain && _state.HasEnough)
            )
            {
                _state.History.Past.Add(
                    new PastInterval(
                        _state.History.SameIntervalSince,
                        _state.Map.Epoch,
                        _state.Acting,
                        _state.Map.FindOsd(_state.Acting[0])?.UpFrom ?? Epoch.None
                    )
                );
            }
            else if (_state.HasEnough)
            {
                _host.Reached(RarePath.IntervalSkippedByUpThru);
            }

            EndInterval(next.Epoch);
            _state.History.IntervalUncertain = false;
        }

        bool wasPrimary = _state.IsPrimary;
        _state.TakeMap(next, pool, mapping);
        _admission.PrimarySince = wasPrimary ? _admission.PrimarySince : next.Epoch;
        SplitIfGrown(count, phase, backfilling);
    }

    /// <summary>Goes on with a map that does not follow the last one: what happened in between must come from
    /// peers.</summary>
    public void SkipToMap(ClusterMap next)
    {
        _host.Reached(RarePath.MapsSkipped);
        (GroupPhase phase, bool backfilling, int count) = (_state.Phase, _state.IsBackfilling, _state.Pool.PgCount);
        if (_state.HasEnough)
        {
            _state.History.Past.Add(
                new PastInterval(
                    _state.History.SameIntervalSince,
                    _state.Map.Epoch,
                    _state.Acting,
                    _state.Map.FindOsd(_state.Acting[0])?.UpFrom ?? Epoch.None
                )
            );
        }

        EndInterval(next.Epoch);
        _state.History.KnownFrom = next.Epoch;
        _state.History.IntervalUncertain = true;
        _state.TakeMap(next, next.FindPool(_state.Id.Pool)!, next.Locate(_state.Id));
        _admission.PrimarySince = next.Epoch;
        SplitIfGrown(count, phase, backfilling);
    }

    private void SplitIfGrown(int countBefore, GroupPhase phaseBefore, bool wasBackfilling)
    {
        if (
            _state.Pool.PgCount != countBefore
            && PgSplit.ChildrenOf(_state.Id.Seed, countBefore, _state.Pool.PgCount) is { Count: > 0 } children
        )
        {
            Split(children, countBefore, phaseBefore, wasBackfilling);
        }
    }

    /// <summary>Whether two successive maps lie in different intervals of a PG.</summary>
    public static bool IntervalChanges(
        PgId id,
        ClusterMap before,
        ClusterMap after,
        PoolInfo poolBefore,
        PoolInfo poolAfter,
        OsdId[] up,
        OsdId[] acting,
        PgMapping mapping
    )
    {
        if (
            !GroupState.Same(up, mapping.Up)
            || !GroupState.Same(acting, mapping.Acting)
            || poolBefore.Size != poolAfter.Size
            || poolBefore.MinSize != poolAfter.MinSize
            || before.AreEnough(poolBefore, acting) != after.AreEnough(poolAfter, acting)
        )
        {
            return true;
        }

        if (
            poolBefore.PgCount != poolAfter.PgCount
            && PgSplit.ChildrenOf(id.Seed, poolBefore.PgCount, poolAfter.PgCount).Count > 0
        )
        {
            return true; // it is split
        }

        // A member that restarted between two epochs lost what it had not made durable, and its promises.
        return Restarted(before, after, up) || Restarted(before, after, acting);

        static bool Restarted(ClusterMap before, ClusterMap after, OsdId[] osds)
        {
            foreach (OsdId osd in osds)
            {
                if (before.FindOsd(osd)?.UpFrom != after.FindOsd(osd)?.UpFrom)
                {
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>Whether an interval that ends with <paramref name="last"/> may have accepted writes.</summary>
    public static bool MaybeWentActive(ClusterMap last, PoolInfo pool, OsdId[] acting, Epoch first) =>
        last.AreEnough(pool, acting)
        && acting.Length > 0
        && last.FindOsd(acting[0]) is { } primary
        && primary.UpThru >= first;

    /// <summary>Acts on the maps taken since the last call.</summary>
    public void ApplyMap()
    {
        if (_intervalChanged)
        {
            _intervalChanged = false;
            _operations.Abandon();
            _state.History.Prune();
            _store.PersistHistory();
            _receiver.DropParts();

            _peeringMember.Unsettle();
            _store.SubmitMeta();
            if (_state.IsPrimary)
            {
                _peering.Start();
            }
            else
            {
                _state.Phase = GroupPhase.Replica;
                if (!_state.IsMember)
                {
                    _peeringMember.SendNotify();
                }
            }

            _host.StateChanged();
        }
        else if (_state.IsPrimary)
        {
            _peering.ForgetEndedLives();
            _peering.Continue();
            RecoverySourcesChanged();
            _trimming.OnMap();
            _operations.RetryWaiting();
        }
    }

    /// <summary>Writes down which map this group has reached, so that older ones may be trimmed.</summary>
    public void PersistMapEpoch()
    {
        _store.PersistHistory();
        _store.SubmitMeta();
    }

    /// <summary>Whether a message of another interval than ours may be looked at.</summary>
    public bool Accepts(OsdId from, in GroupHeader header, Storage.Messaging.MessageType type)
    {
        if (type == OsdMessageType.Notify)
        {
            return _state.IsPrimary;
        }

        if (
            header.Interval != _state.History.SameIntervalSince
            && _state.History.IntervalUncertain
            && !_state.IsPrimary
            && from == _state.Primary
            && header.Interval < _state.History.SameIntervalSince
            && header.Epoch >= _state.History.SameIntervalSince
        )
        {
            // We skipped maps and could not know when the interval began. The sender has the map that we went on with,
            // so that it does not speak of an interval that was over by then; one who has not got it yet will ask
            // again.
            _state.History.SameIntervalSince = header.Interval;
            _state.History.IntervalUncertain = false;
        }

        return header.Interval == _state.History.SameIntervalSince;
    }

    private void EndInterval(Epoch next)
    {
        _intervalChanged = true;
        _peeringMember.Abandon();
        _scrubber.Interrupt();
        _scrubMember.Release();
        _state.History.SameIntervalSince = next;
        _state.IsReplicaActive = false;
        _state.Peers.Clear();
        _survivors.Abandon();
        _peering.Abandon();
        _state.Phase = GroupPhase.Replica;
        _host.CancelWork(_state.Work);
        _receiver.Abandon();
        _counts.Restart();
        _replication.Abandon(_operations.Requeue);
        _replicaWrites.Abandon();
        AbandonRecovery();
        _targetSlots.Abandon();
        _recovery.Reservation.Abandon();
        _backfiller.Reservation.Abandon();
        _shardRepairs.Abandon();
        _store.Erasure?.Abandon();
        _salvage.Abandon();
        _trimming.Abandon();
        _tierGate.Abandon();
    }

    /// <summary>A life of another OSD is proven to be over: nobody has to wait for its lease any more.</summary>
    public void OnKnownDead()
    {
        if (_state.IsPrimary && _state.Phase == GroupPhase.WaitActivate)
        {
            _peering.Continue();
        }
    }

    private void TickRecovery()
    {
        if (_state.Phase == GroupPhase.Active)
        {
            _recovery.Tick();
            _backfiller.Continue();
            _peering.CheckClean();
        }
    }

    // The map changed within the interval: a source may be gone, or one may have come back.
    private void RecoverySourcesChanged()
    {
        if (_state.Phase != GroupPhase.Active)
        {
            return;
        }

        _recoveries.OnMap();
        if (_state.Unfound.Count > 0)
        {
            _survivors.ProbeAll();
        }

        // An operator's flags count from now on.
        _recovery.Continue();
        _backfiller.Continue();
    }

    private void AbandonRecovery()
    {
        _state.IsClean = false;
        _recovery.Abandon();
        _backfiller.Abandon();
        _state.Unfound.Clear();
        _recoveries.Abandon();
    }
}
