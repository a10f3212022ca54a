using Storage.Cluster;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

// What one duty's events mean for the others.
internal sealed partial class PlacementGroup
{
    void IScrubEvents.Wake(TimeSpan delay) => _host.Wake(this, delay);

    void IReplicationEvents.OnWritten(ObjectId id, long objects, long bytes)
    {
        _scrubber.Current?.OnWrite(id, objects, bytes);
        if (
            _state.Pool.Tiering is not null
            && _snapshots.Peek(id) is { IsTombstone: true, Record.IsAtRest: true }
            && _snapshots.IsEmpty(id)
        )
        {
            _host.Tiers.Policy.OnEmptied(_state, id);
        }
    }

    void IReplicationEvents.OnTrimmed(ObjectId id) => _trimming.OnTrimmed(id);

    void IReplicationEvents.OnAcknowledged() => _scrubber.ContinueDraining();

    void IPeeringEvents.Wake(TimeSpan delay) => _host.Wake(this, delay);

    void IPeeringEvents.OnActive(TimeSpan askedAt)
    {
        _replication.Begin();
        if (_findings.Learn())
        {
            _scrubber.Request(new ScrubWish(false, true, false, OsdId.None));
        }

        _lease.Begin(askedAt);
    }

    void IPeeringEvents.OnServing()
    {
        _recovery.Fill();
        _backfiller.Begin();
        _peering.CheckClean();
        _operations.RetryWaiting();
        _recovery.Continue();
    }

    void IPeeringEvents.OnSourceFound()
    {
        _salvage.Salvager.ForgetAll();
        _recovery.Fill();
        _recovery.Continue();
    }

    void IPeeringEvents.OnMemberStarted(OsdId member, ref WireReader rest)
    {
        _receipts.Learn(ref rest);
        _findings.LearnBlame(member, ref rest);
    }

    void IPeeringEvents.OnClean()
    {
        _receipts.OnClean();
        _trimming.Continue();
    }

    void IScrubEvents.OnRangeOpened()
    {
        _operations.RetryObjects();
    }

    void IScrubEvents.OnCopiesMarked()
    {
        _recovery.Continue();
        _peering.CheckClean();
    }

    void IRecoveryEvents.OnCopying(ObjectId id, ReceiptCause cause)
    {
        _host.Counters.RecoveryObjects++;
        _receipts.Doubt(id, cause);
    }

    void IRecoveryEvents.OnMissing(ObjectId id) => _recovery.Add(id);

    void IRecoveryEvents.OnWanted(ObjectId id) => _recovery.CopyFirst(id);

    void IRecoveryEvents.OnReady(ObjectId id)
    {
        _operations.RetryObject(id);
        _trimming.OnRecovered(id);
    }

    // All copies there are cannot be read. While another one may come back, operations wait for it.
    void IRecoveryEvents.OnUnfound(ObjectId id)
    {
        bool isDamaged = _state.Damaged.Contains(id) || _salvage.Reads.Find(id) is { MetDamage: true };
        if (!_salvage.Salvager.Urge(id) && isDamaged && _state.UnaskedHolders().Count == 0)
        {
            _operations.Fail(id);
        }
        else
        {
            _host.Tiers.GiveWay(_state.Pool, id);
        }
    }

    void IRecoveryEvents.OnTargetFull() => _backfiller.Reservation.SuspendTooFull();

    void IRecoveryEvents.OnEnded(bool goesOn)
    {
        if (goesOn)
        {
            _recovery.Continue();
            _backfiller.Continue();
        }

        _peering.CheckClean();
    }

    void IShardEvents.OnReleased(ObjectId id) => _operations.RetryObject(id);

    void IShardEvents.OnDamaged(OsdId osd, ObjectId id) => _shardRepairs.Add(osd, id);

    void IShardEvents.OnUndecodable(ObjectId id, bool isDamaged) => _recoveries.OnUndecodable(id, isDamaged);

    void IRecoveryEvents.OnIdle()
    {
        _recovery.ReleaseIfDone();
        _backfiller.ReleaseIfDone();
    }
}
