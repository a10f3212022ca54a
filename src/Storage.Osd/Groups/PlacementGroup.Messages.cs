using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

// Messages, commits and slots go to whose they are.
internal sealed partial class PlacementGroup
{
    private DirectReadQueue? _directQueue;

    /// <summary>Handles a message, unless metadata has to be fetched for it first.</summary>
    /// <param name="from">The sender.</param>
    /// <param name="type">The message's type.</param>
    /// <param name="reader">Its body, behind the header.</param>
    /// <param name="data">Its data.</param>
    /// <param name="wait">Counts the fetches; null to handle the message in any case.</param>
    /// <returns>False if the wait is pending; nothing has changed then.</returns>
    public bool TryHandleMessage(OsdId from, MessageType type, WireReader reader, BufferSegment data, FetchWait? wait)
    {
        if (type == OsdMessageType.ReplicaWrite)
        {
            return _replicaWrites.TryHandle(from, ref reader, data, wait); // decodes its transaction only once
        }

        if (wait is not null)
        {
            _messageFetches.Fetch(type, reader, data, wait);
            if (wait.IsPending)
            {
                return false;
            }
        }

        HandleMessage(from, type, ref reader, data);
        return true;
    }

    /// <summary>Starts to fetch for a message that waits behind others.</summary>
    public void ReadAhead(MessageType type, WireReader reader, BufferSegment data) =>
        _messageFetches.Fetch(type, reader, data, FetchWait.None);

    /// <summary>A message from another OSD about this PG, sent in this interval.</summary>
    public void HandleMessage(OsdId from, MessageType type, ref WireReader reader, BufferSegment data)
    {
        switch (type)
        {
            case OsdMessageType.InfoRequest:
                _peeringMember.AnswerInfo(from);
                break;
            case OsdMessageType.InfoReply:
                _peering.HandleInfoReply(from, ref reader);
                break;
            case OsdMessageType.LogRequest:
                _peeringMember.HandleLogRequest(from, ref reader);
                break;
            case OsdMessageType.LogReply:
                _peering.HandleLogReply(from, ref reader);
                break;
            case OsdMessageType.ListVersions:
                VersionListing.Answer(_host, _state, _store, from, reader.ReadCursor());
                break;
            case OsdMessageType.ListVersionsReply:
                _peering.HandleListing(from, ref reader);
                break;
            case OsdMessageType.Activate:
                _peeringMember.HandleActivate(from, ref reader);
                break;
            case OsdMessageType.ActivateReply:
                _peering.HandleActivateReply(from, ref reader);
                break;
            case OsdMessageType.ReplicaWrite:
                _replicaWrites.TryHandle(from, ref reader, data, wait: null);
                break;
            case OsdMessageType.ReplicaWriteReply:
                _replication.HandleReply(from, ref reader);
                break;
            case OsdMessageType.Lease:
                _lease.HandleRequest(from, ref reader, _directReads.WantsShare);
                break;
            case OsdMessageType.LeaseReply:
                _lease.HandleReply(from, ref reader);
                break;
            case OsdMessageType.LeaseShare:
                _directReads.HandleShare(from, ref reader);
                break;
            case OsdMessageType.Push:
                Doubt(reader, _state.Info.IsComplete ? ReceiptCause.Recovery : ReceiptCause.Backfill);
                _receiver.HandlePush(from, ref reader, data);
                break;
            case OsdMessageType.PushReply:
                _sender.HandleReply(from, ref reader);
                break;
            case OsdMessageType.Pull:
                _peeringMember.BeforePull(from, reader);
                _sender.HandlePull(from, ref reader);
                break;
            case OsdMessageType.Scan:
                _backfiller.HandleScan(from, ref reader);
                break;
            case OsdMessageType.ScanReply:
                _backfiller.HandleScanReply(from, ref reader);
                break;
            case OsdMessageType.BackfillProgress:
                _backfiller.HandleProgress(from, ref reader);
                break;
            case OsdMessageType.BackfillProgressReply:
                _backfiller.HandleProgressReply(from, ref reader);
                break;
            case OsdMessageType.Reserve:
                _targetSlots.HandleRequest(from, ref reader);
                break;
            case OsdMessageType.ReserveReply:
                ReservationOf(TargetSlots.ReadKind(ref reader)).OnReply(from, reader.ReadBoolean());
                break;
            case OsdMessageType.ReleaseReservation:
                _targetSlots.HandleRelease(from, ref reader);
                break;
            case OsdMessageType.Urge:
                HandleUrge(from, ref reader);
                break;
            case OsdMessageType.Remove:
                HandleRemove(from);
                break;
            case OsdMessageType.Notify:
                _peering.HandleNotify(from, ref reader, _backfiller.Reservation.Stage == ReservationStage.TooFull);
                break;
            case OsdMessageType.HistoryUpdate:
                _peeringMember.HandleHistoryUpdate(from, ref reader);
                break;
            case OsdMessageType.DamageRequest:
                _recoveries.Mender.Copies.HandleDamageRequest(from, ref reader);
                break;
            case OsdMessageType.DamageReply:
                _recoveries.Mender.HandleDamageReply(from, ref reader);
                break;
            case OsdMessageType.BlocksRequest:
                _recoveries.Mender.Copies.HandleBlocksRequest(from, ref reader);
                break;
            case OsdMessageType.BlocksReply:
                _recoveries.Mender.HandleBlocksReply(from, ref reader, data);
                break;
            case OsdMessageType.Mend:
                Doubt(reader, ReceiptCause.Repair);
                _recoveries.Mender.Copies.HandleMend(from, ref reader, data);
                break;
            case OsdMessageType.SalvageRead:
                _salvage.Server.HandleRead(from, ref reader);
                break;
            case OsdMessageType.SalvageReply:
                _salvage.Collector.HandleReply(from, ref reader, data);
                break;
            case OsdMessageType.Committed:
                _replicaWrites.HandleCommitted(from, ref reader);
                break;
            case > OsdMessageType.Committed and <= OsdMessageType.Rewind when _store.Erasure is { } erasure:
                HandleShardMessage(erasure, from, type, ref reader, data);
                break;
            default:
                HandleScrubMessage(from, type, ref reader);
                break;
        }
    }

    private void HandleShardMessage(
        ErasureParts erasure,
        OsdId from,
        MessageType type,
        ref WireReader reader,
        BufferSegment data
    )
    {
        switch (type)
        {
            case OsdMessageType.ShardRead:
                erasure.Server.HandleRead(from, ref reader);
                break;
            case OsdMessageType.ShardReadReply:
                erasure.Reader.HandleReply(from, ref reader, data);
                break;
            case OsdMessageType.ShardDamaged:
                erasure.Server.HandleDamaged(from, ref reader, _faults);
                break;
            default:
                _peeringMember.HandleRewind(from, ref reader);
                break;
        }
    }

    private void Doubt(WireReader message, ReceiptCause cause) => _receipts.Doubt(ObjectId.Decode(ref message), cause);

    private void HandleScrubMessage(OsdId from, MessageType type, ref WireReader reader)
    {
        switch (type)
        {
            case OsdMessageType.ScrubReserve:
                _scrubMember.HandleReserve(from, ref reader);
                break;
            case OsdMessageType.ScrubReserveReply:
                _scrubber.HandleReserveReply(from, ref reader);
                break;
            case OsdMessageType.ScrubMapRequest:
                _scrubMember.HandleMapRequest(from, ref reader);
                break;
            case OsdMessageType.ScrubMapReply:
                _scrubber.HandleMapReply(from, ref reader);
                break;
            case OsdMessageType.ScrubMark:
                _scrubMember.HandleMark(from, ref reader);
                break;
            case OsdMessageType.ScrubMarkReply:
                _scrubber.HandleMarkReply(from, ref reader);
                break;
            case OsdMessageType.ScrubState:
                _findings.HandleState(from, ref reader);
                break;
            default:
                throw new MalformedDataException($"message {(ushort)type:x} is none about a PG");
        }
    }

    /// <summary>The host has a slot for this group, asked for with
    /// <see cref="IGroupSlots.RequestSlot"/>.</summary>
    public void OnSlot(SlotKind kind, bool remote)
    {
        if (remote)
        {
            _targetSlots.OnSlot(kind);
        }
        else
        {
            ReservationOf(kind).OnSlot();
        }
    }

    private Reservation ReservationOf(SlotKind kind) =>
        kind == SlotKind.Backfill ? _backfiller.Reservation : _recovery.Reservation;

    private void HandleUrge(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        if (from != _state.Primary || _state.IsPrimary)
        {
            return;
        }

        _sender.Promote(from, id);
        _receiver.Promote(id);
    }

    private void HandleRemove(OsdId from)
    {
        if (from != _state.Primary || _state.IsMember)
        {
            return;
        }

        _host.Reached(RarePath.StrayRemoved);
        _state.IsRemoved = true;
        _host.Removed(this);
    }

    /// <summary>A transaction is durable, and all before it.</summary>
    public void OnCommitted(ulong token)
    {
        while (_store.TryTakeCommit(token, out PendingCommit commit))
        {
            if (!_state.IsRemoved)
            {
                HandleCommit(in commit);
            }
        }

        if (!_state.IsRemoved && _peeringMember.TrySettle(token) && _state.IsPrimary)
        {
            _peering.Continue();
        }
    }

    private void HandleCommit(in PendingCommit commit)
    {
        if (commit.Interval != _state.History.SameIntervalSince)
        {
            return; // what it was for ended with its interval
        }

        switch (commit.Kind)
        {
            case CommitKind.LocalWrite:
                _replication.OnDurableHere(commit.Version);
                break;
            case CommitKind.ReplicaWrite:
                _replicaWrites.Answer(commit.Peer, commit.Version);
                break;
            case CommitKind.PrimaryActivated:
                _peering.Activation.OnPrimaryActivated();
                break;
            case CommitKind.ReplicaActivated:
                _peeringMember.OnActivated(commit.Peer);
                break;
            case CommitKind.PushApplied:
                _receiver.OnDurable(commit.Peer, commit.Subject!, commit.Version);
                break;
            case CommitKind.BackfillProgress:
                _backfiller.AnswerProgress(commit.Peer, (ObjectId?)commit.Subject);
                break;
            case CommitKind.Mended:
                _recoveries.Mender.Copies.ScanForDamage(commit.Peer, (ObjectId)commit.Subject!, commit.Version);
                break;
            case CommitKind.ScrubMarked:
                _scrubMember.AnswerMark(commit.Peer, commit.Version.Number);
                break;
            default:
                break;
        }
    }

    /// <inheritdoc cref="DirectReads.ListShardHolders"/>
    public OsdId[]? ListShardHolders() => _directReads.ListShardHolders();

    /// <summary>Answers a read although this copy is not the primary, if that is safe.</summary>
    public bool TryReadDirectly(ClientOperation operation)
    {
        _directReads.OnOffered();
        if (!_directReads.MayAnswer(operation) || _faults.IsSuspected(operation.Object))
        {
            return false;
        }

        if ((_directQueue ??= new DirectReadQueue(_operationFetches, RetryDirectRead)).TryHold(operation))
        {
            return true;
        }

        if (!_admission.AdmitsDirectRead(operation))
        {
            return false;
        }

        _host.Reached(RarePath.DirectRead);
        _host.Counters.DirectReads++;
        _operations.ExecuteDirectRead(operation);
        return true;
    }

    private void RetryDirectRead(ClientOperation operation)
    {
        if (_state.IsRemoved || !_state.Holds(operation.Object.Hash) || !TryReadDirectly(operation))
        {
            _host.Reroute(operation);
        }
    }
}
