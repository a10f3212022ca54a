using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Clients' reads. The primary holds the lease; what is read now is the newest there is, and is shown only once it is
/// durable.
/// </summary>
internal sealed class ClientReads
{
    // A reply is one message; its data must fit the largest buffer.
    private const int MostReadBytes = BufferPool.LargestBuffer - (2 * PageBuffer.PageSize);

    private const int ShortestStepAnswer = 12;

    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly StoreReads _reads;
    private readonly ObjectFaults _faults;
    private readonly SnapshotClones _snapshots;
    private readonly SalvageReads _salvage;
    private readonly PeerReads _peers;
    private readonly RepairLimit _repairs;
    private readonly Replication _replication;
    private readonly Action<ClientOperation, Verdict?> _takeBack;
    private readonly StoredListing _listing;
    private readonly SnapshotChanges _changes;
    private readonly Spares<ClientRead> _spares;

    public ClientReads(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        StoreReads reads,
        ObjectFaults faults,
        SnapshotClones snapshots,
        SalvageReads salvage,
        PeerReads peers,
        RepairLimit repairs,
        Replication replication,
        Action<ClientOperation, Verdict?> takeBack
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _reads = reads;
        _faults = faults;
        _snapshots = snapshots;
        _salvage = salvage;
        _peers = peers;
        _repairs = repairs;
        _replication = replication;
        _takeBack = takeBack;
        _spares = host.Pools.Reads;
        _listing = new StoredListing(host, state, snapshots, store.Usage);
        _changes = new SnapshotChanges(host, state, snapshots);
    }

    /// <summary>Begins a read that was admitted.</summary>
    /// <returns>Null if it is under way.</returns>
    public Verdict? Run(ClientOperation operation)
    {
        if (!_snapshots.TryJudge(operation, out _, out ResultCode refusal))
        {
            return new Verdict.Refuse(refusal);
        }

        // Invariant 5: the lease was just checked. The value read now is the newest there is, and is shown only once
        // it is durable.
        ClientRead read = _spares.Take() ?? new ClientRead();
        read.Owner = this;
        read.Operation = operation;
        read.Interval = _state.Interval;
        read.Survey = _salvage.Find(operation.Target);
        read.Version = read.Survey?.Version ?? _store.VersionOf(operation.Target);
        if (operation.Target.Snapshot is not (ObjectId.NoSnapshot or 0))
        {
            _host.Reached(RarePath.ReadFromClone);
        }

        read.After = _replication.LastWriteTo(operation.Object);
        if (_state.LostInFlight > 0 && _replication.LastWriteTo(operation.Target) > read.After)
        {
            read.After = _replication.LastWriteTo(operation.Target); // a salvaged clone has an entry of its own
        }

        read.Pending = 1;
        read.Status = ReadStatus.Ok;
        read.Result = ResultCode.Ok;
        read.Answered = 0;
        read.Bytes = 0;
        read.Reply.Clear();
        int listingCost = 0;
        var reader = new WireReader(operation.Steps);
        for (int i = 0; i < operation.StepCount && read.Result == ResultCode.Ok; i++)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            int before = read.Reply.Length;
            listingCost += OperationLimits.ListingCostOf(step.Code);
            read.Result = step.Code switch
            {
                OperationCode.Read when before < OperationLimits.LongestAnswer - ShortestStepAnswer => ReadData(
                    read,
                    in step
                ),
                OperationCode.Read => ResultCode.TooLarge,
                _ when listingCost > OperationLimits.MostListingCost => ResultCode.TooLarge,

                // Only older clients ask this of a pool with tiers, and would take one tier for all there is.
                OperationCode.ListObjects when _state.Pool.Tiering is { HasSeveral: true } => ResultCode.NotSupported,
                OperationCode.ListObjects => MetadataReads.ListObjects(
                    _host.Store,
                    _state.Collection,
                    _state.HasSnapSets,
                    in step,
                    read.Reply
                ),
                OperationCode.ListStored => ListStored(read, in step),
                _ when operation.Object.Name.Length == 0 => ResultCode.Invalid,
                OperationCode.ListSnapshots when _salvage.Find(operation.Object) is { } unfound => _snapshots.List(
                    unfound.Description!.Snapshots,
                    read.Reply
                ),
                OperationCode.ListSnapshots => _snapshots.List(operation.Object, read.Reply),
                OperationCode.ListChanges => _changes.List(
                    operation.Object,
                    operation.Target,
                    in step,
                    read.Reply,
                    operation.IsMover
                ),
                _ when read.Survey is { } survey => _salvage.ReadMetadata(survey, in step, read.Reply),
                _ => MetadataReads.Read(
                    _state.Content,
                    _state.Collection,
                    operation.Target,
                    _state.Pool.VisibleVersion(read.Version),
                    in step,
                    read.Reply,
                    operation.Tenant,
                    operation.IsMover
                ),
            };
            if (read.Reply.Length > OperationLimits.LongestAnswer)
            {
                read.Reply.CutTo(before);
                read.Result = ResultCode.TooLarge;
            }

            if (read.Reply.Length == before)
            {
                OperationReply.EncodeStep(read.Reply, read.Result, 0, default);
            }

            read.Answered++;
        }

        read.Queued?.Start();
        read.Queued = null;
        operation.HoldForAnswer((int)read.Bytes);
        _host.Counters.Reads += Housekeeping.Includes(operation, _state.Map) ? 0 : 1;
        FinishRead(read);
        return null;
    }

    private ResultCode ListStored(ClientRead read, in OperationStep step)
    {
        ResultCode result = _listing.List(in step, read.Reply);
        if (result == ResultCode.Ok)
        {
            read.After = _state.Info.LastUpdate; // also a removal counts only once it is durable
        }

        return result;
    }

    private ResultCode ReadData(ClientRead read, in OperationStep step)
    {
        ObjectId id = read.Operation.Target;
        ObjectDescription? unfound = read.Survey?.Description;
        long size = unfound?.Size ?? 0;
        if (unfound is null && !_state.Content.TryStat(_state.Collection, id, out size))
        {
            return ResultCode.NotFound;
        }

        if (step.Offset < 0 || step.Length < 0)
        {
            return ResultCode.Invalid;
        }

        // A mover copies the attribute that says which bytes are lost.
        LostRanges lost = unfound?.Lost ?? LostRanges.Of(_host.Store, _state.Collection, id);
        if (lost.Overlaps(step.Offset, step.Length) && !read.Operation.IsMover)
        {
            return ResultCode.IoError;
        }

        long length = Math.Min(step.Length, Math.Max(0, size - step.Offset));
        if (read.Bytes + length > MostReadBytes)
        {
            return ResultCode.TooLarge;
        }

        int position = read.Reply.Length + 4;
        OperationReply.EncodeStep(read.Reply, ResultCode.Ok, (int)length, default);
        if (length > 0)
        {
            read.Bytes += length;
            read.Pending++;
            read.Pieces.Add(default);
            read.Positions.Add(position);
            StartPiece(read, read.Pieces.Count - 1, step.Offset, (int)length);
        }

        return ResultCode.Ok;
    }

    private void StartPiece(ClientRead read, int index, long offset, int length)
    {
        (ObjectId id, Spares<ContentRead> spares) = (read.Operation.Target, _host.Pools.Shards.Reads);
        if (read.Survey is { } survey)
        {
            _salvage.Start(survey, read, index, offset, length);
        }
        else if (read.Operation.ReadsOnPeers)
        {
            _peers.Start(read, index, id, read.Version, offset, length);
        }
        else if (_store.Erasure is not { } erasure)
        {
            _reads.Start(read, index, id, offset, length);
        }
        else if (!_state.IsPrimary)
        {
            ContentRead.For(spares, read, index).ReadOwnUnit(_reads, _state.Layout!, id, offset, length);
        }
        else if (index < QueuedReads.MostAtOnce)
        {
            ContentRead.For(spares, read, index).ReadContent(erasure.Reader, id, offset, length);
        }
        else
        {
            (read.Queued ??= new QueuedReads(spares, _store, read, id)).Add(index, offset, length);
        }
    }

    /// <summary>A read of data has ended.</summary>
    public void FinishPiece(ClientRead read, int index, ReadStatus status, BufferSegment data)
    {
        if (status == ReadStatus.Ok)
        {
            read.Pieces[index] = data;
            read.Reply.PatchInt32(read.Positions[index], data.Length);
        }
        else
        {
            read.Status = status;
        }

        FinishRead(read);
    }

    private void FinishRead(ClientRead read)
    {
        if (--read.Pending > 0)
        {
            return;
        }

        ClientOperation operation = read.Operation;
        if (_state.IsRemoved || read.Interval != _state.Interval || read.Status != ReadStatus.Ok)
        {
            ReadStatus status = read.Status;
            bool same = !_state.IsRemoved && read.Interval == _state.Interval;
            StoreReads.Release(CollectionsMarshal.AsSpan(read.Pieces));
            Recycle(read);
            if (_state.IsRemoved || !_state.IsPrimary)
            {
                _takeBack(operation, Verdict.Dropped);
            }
            else if (_store.Erasure?.Reader.IsHeld(operation.Object) == true)
            {
                _takeBack(operation, Verdict.WaitFor(WaitReason.Gathering));
            }
            else if (!same || _store.Erasure is not null) // the gather has told why it failed
            {
                _takeBack(operation, null);
            }
            else
            {
                OnReadError(operation, status);
            }

            return;
        }

        _host.Counters.ReadBytes += Housekeeping.Includes(operation, _state.Map) ? 0 : read.Bytes;
        _replication.Answer(
            operation,
            read.Result,
            read.Version,
            read.Answered,
            read.Reply.WrittenSpan,
            CollectionsMarshal.AsSpan(read.Pieces),
            read.After
        );
        Recycle(read);
    }

    private void Recycle(ClientRead read)
    {
        read.Pieces.Clear();
        read.Positions.Clear();
        (read.Owner, read.Operation, read.Survey) = (null!, null!, null);
        _spares.Return(read);
    }

    // Our copy is damaged: it counts as missing until another copy has replaced it; the client is answered from that.
    // If that has not helped before, the client is answered from the other copies themselves.
    private void OnReadError(ClientOperation operation, ReadStatus status)
    {
        ObjectId id = operation.Target;
        Verdict? verdict = null;
        if (status == ReadStatus.NotFound || _state.Missing.ContainsKey(id))
        {
            operation.ReadsOnPeers = false;
        }
        else if (!operation.ReadsOnPeers && _repairs.TryBegin(_state.Self, id))
        {
            _faults.MarkDamaged(id);
        }
        else if (!operation.ReadsOnPeers && _peers.ArePossible)
        {
            operation.ReadsOnPeers = true;
        }
        else
        {
            // Only recovery can tell whether the bytes are to be had anywhere.
            operation.ReadsOnPeers = false;
            _faults.MarkDamaged(id);
            verdict = Verdict.WaitFor(WaitReason.Pause);
        }

        _takeBack(operation, verdict);
    }
}
