using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Turns the steps of one client operation into one transaction on one object, judging each step by what the steps
/// before it make of the object. Nothing is applied here; when a step fails, the transaction is to be thrown away.
/// </summary>
internal struct WriteEvaluation
{
    private static readonly string s_own = MetadataReads.UserPrefix + OwnBlocks.Attribute;

    private readonly IObjectStore _store;
    private readonly CollectionId _collection;
    private readonly SnapHead _snapshots;
    private readonly PoolInfo _pool;
    private readonly ClientOperation _operation;
    private readonly Transaction _transaction;
    private readonly WireWriter _reply;
    private readonly long _largest;
    private int _dataUsed;
    private int _measured; // steps of the transaction that the next two figures count
    private long _changedBytes;
    private long _journaledBytes;
    private long _lookedAt;

    public WriteEvaluation(
        IObjectStore store,
        CollectionId collection,
        long largest,
        PgVersion prior,
        in SnapHead snapshots,
        PoolInfo pool,
        ClientOperation operation,
        Transaction transaction,
        WireWriter reply
    )
    {
        _store = store;
        _collection = collection;
        _largest = largest;
        _snapshots = snapshots;
        _pool = pool;
        _operation = operation;
        _transaction = transaction;
        _reply = reply;
        Prior = prior;
        Existed = store.TryStat(collection, operation.Object, out long size) && !snapshots.IsTombstone;
        Exists = Existed;
        SizeBefore = Existed ? size : 0;
        SizeAfter = SizeBefore;
        reply.Clear();
    }

    public bool Existed;
    public bool Exists;
    public long SizeBefore;
    public long SizeAfter;
    public PgVersion Prior;

    /// <summary>A step replaced the object with all its attributes, the group's own included.</summary>
    public bool Replaced;

    /// <summary>The clone that a rollback copies from.</summary>
    public ObjectId? RollbackSource;
    public bool HasInline;
    public int Answered;

    private readonly PgVersion Visible => Existed ? _pool.VisibleVersion(Prior) : PgVersion.Zero;

    public ResultCode Run()
    {
        if (_operation.Object.Name.Length == 0)
        {
            return ResultCode.Invalid;
        }

        var reader = new WireReader(_operation.Steps);
        for (int i = 0; i < _operation.StepCount; i++)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            int before = _reply.Length;
            ResultCode result = RunStep(in step);
            if (_reply.Length == before)
            {
                OperationReply.EncodeStep(_reply, result, 0, default);
            }

            Answered++;
            if (!IsWithinLimits())
            {
                return RefuseAsTooLarge();
            }

            if (result != ResultCode.Ok)
            {
                return result;
            }
        }

        if (!_operation.IsMover && !LostRanges.TryFollowWrite(_store, _collection, _operation, _transaction))
        {
            return ResultCode.Invalid;
        }

        return OperationLimits.AttributesFit(_store, _collection, RollbackSource ?? _operation.Object, _transaction)
            ? ResultCode.Ok
            : RefuseAsTooLarge();
    }

    private bool IsWithinLimits()
    {
        for (; _measured < _transaction.Count; _measured++)
        {
            ref readonly TransactionStep step = ref _transaction.Steps[_measured];
            _changedBytes += OperationLimits.SizeOf(in step);
            _journaledBytes += OperationLimits.JournaledBytesOf(in step);
        }

        return _changedBytes <= OperationLimits.MostChanged
            && _journaledBytes <= StoreLimits.LargestInlineData
            && _lookedAt <= OperationLimits.MostLookedAt
            && (!HasInline || IsAnswerWithinLimits);
    }

    private readonly bool IsAnswerWithinLimits =>
        _reply.Length <= OperationLimits.LongestAnswer && Answered <= OperationLimits.MostStepsWithValues;

    // No single step is at fault, so none is answered.
    private ResultCode RefuseAsTooLarge()
    {
        _reply.Clear();
        Answered = 0;
        return ResultCode.TooLarge;
    }

    private ResultCode RunStep(in OperationStep step)
    {
        ObjectId id = _operation.Object;
        switch (step.Code)
        {
            case OperationCode.Write or OperationCode.WriteFull or OperationCode.Append:
                return RunData(in step);
            case OperationCode.Zero:
                if (step.Offset < 0 || step.Length < 0)
                {
                    return ResultCode.Invalid;
                }

                if (Exists && step.Offset < SizeAfter && step.Length > 0)
                {
                    _transaction.Zero(_collection, id, step.Offset, Math.Min(step.Length, SizeAfter - step.Offset));
                }

                return ResultCode.Ok;
            case OperationCode.Truncate:
                if (step.Offset < 0 || step.Offset > _largest)
                {
                    return step.Offset < 0 ? ResultCode.Invalid : ResultCode.TooLarge;
                }

                _transaction.Truncate(_collection, id, step.Offset);
                Exists = true;
                SizeAfter = step.Offset;
                return ResultCode.Ok;
            case OperationCode.Remove:
                if (!Exists)
                {
                    return ResultCode.NotFound;
                }

                RemoveObject();
                return ResultCode.Ok;
            case OperationCode.Rollback:
                return RollBack((ulong)step.Offset);
            case OperationCode.Own:
                return Own(step.Offset, step.Length);
            case OperationCode.Fill:
                return Fill(in step);
            case OperationCode.Create:
                if (Exists)
                {
                    return step.Length == 1 ? ResultCode.Exists : ResultCode.Ok;
                }

                Create();
                return ResultCode.Ok;
            case OperationCode.SetAttribute:
                Create();
                _transaction.SetAttribute(_collection, id, MetadataReads.AttributeName(step.Key), step.Value);
                return ResultCode.Ok;
            case OperationCode.RemoveAttribute:
                if (Exists)
                {
                    _transaction.RemoveAttribute(_collection, id, MetadataReads.AttributeName(step.Key));
                }

                return ResultCode.Ok;
            case OperationCode.SetOmap:
                Create();
                _transaction.SetOmap(_collection, id, step.Key.ToArray(), step.Value.ToArray());
                return ResultCode.Ok;
            case OperationCode.RemoveOmap:
                if (Exists)
                {
                    _transaction.RemoveOmap(_collection, id, step.Key.ToArray());
                }

                return ResultCode.Ok;
            case OperationCode.RemoveOmapRange:
                if (Exists && step.Key.SequenceCompareTo(step.Value) < 0)
                {
                    _transaction.RemoveOmapRange(_collection, id, step.Key.ToArray(), step.Value.ToArray());
                }

                return ResultCode.Ok;
            case OperationCode.ClearOmap:
                if (Exists)
                {
                    _transaction.ClearOmap(_collection, id);
                }

                return ResultCode.Ok;
            case OperationCode.AddToOmap:
                return AddToOmap(step.Key, step.Value);
            default:
                return RunQuery(in step);
        }
    }

    // The transaction gets the sum, so replicas and the journal's replay add nothing themselves.
    private ResultCode AddToOmap(ReadOnlySpan<byte> key, ReadOnlySpan<byte> amounts)
    {
        TryGetOmap(key, out ReadOnlyMemory<byte> stored);
        if (OmapCounters.Add(stored.Span, amounts) is not { } sums)
        {
            return ResultCode.Invalid;
        }

        Create();
        if (sums.Length == 0)
        {
            _transaction.RemoveOmap(_collection, _operation.Object, key.ToArray());
        }
        else
        {
            _transaction.SetOmap(_collection, _operation.Object, key.ToArray(), sums);
        }

        return ResultCode.Ok;
    }

    private void RemoveObject()
    {
        _transaction.Remove(_collection, _operation.Object);
        Exists = false;
        Replaced = true;
        SizeAfter = 0;
    }

    private ResultCode RollBack(ulong snapshot)
    {
        if (_transaction.Count > 0 || snapshot == 0 || snapshot > _pool.SnapshotSequence)
        {
            return ResultCode.Invalid; // what the object was before the operation is what counts
        }

        if (_pool.RemovedSnapshots.Contains(snapshot))
        {
            return ResultCode.NotFound;
        }

        SnapSet set = _snapshots.ToSet();
        ulong shown = set.Resolve(snapshot);
        if (shown == ObjectId.NoSnapshot)
        {
            return ResultCode.Ok; // not changed since
        }

        if (shown == 0)
        {
            if (Exists)
            {
                RemoveObject();
            }

            return ResultCode.Ok;
        }

        RollbackSource = _operation.Object.WithSnapshot(shown);
        _transaction.Clone(_collection, RollbackSource, _operation.Object);
        Exists = true;
        Replaced = true;
        SizeAfter = Array.Find(set.Clones, clone => clone.Id == shown)!.Size;
        return ResultCode.Ok;
    }

    private ResultCode Own(long offset, long length)
    {
        if (offset < 0 || length < 1 || offset > _largest - length)
        {
            return ResultCode.Invalid;
        }

        if (TryGetOwn(out ReadOnlyMemory<byte> own))
        {
            _lookedAt += length / OwnBlocks.BlockSize;
            SetOwn(
                OwnBlocks.Add(own.Span, offset / OwnBlocks.BlockSize, (offset + length - 1) / OwnBlocks.BlockSize + 1)
            );
        }

        return ResultCode.Ok;
    }

    private ResultCode Fill(in OperationStep step)
    {
        BufferSegment data = _operation.Data;
        if (
            step.Offset < 0
            || step.Offset % OwnBlocks.BlockSize != 0
            || step.Length < 1
            || step.Length > data.Length - _dataUsed
        )
        {
            return ResultCode.Invalid;
        }

        if (step.Offset > _largest - step.Length)
        {
            return ResultCode.TooLarge;
        }

        data = data.Slice(_dataUsed, (int)step.Length);
        _dataUsed += (int)step.Length;
        if (!TryGetOwn(out ReadOnlyMemory<byte> own))
        {
            return ResultCode.Ok;
        }

        long first = step.Offset / OwnBlocks.BlockSize;
        long end = (step.Offset + step.Length - 1) / OwnBlocks.BlockSize + 1;
        byte[]? after = OwnBlocks.Add(own.Span, first, end);
        for (long block = first, next; after is not null && block < end; block = next)
        {
            next = OwnBlocks.EndOfRun(own.Span, block, end);
            if (!OwnBlocks.Contains(own.Span, block))
            {
                Create();
                long from = block * OwnBlocks.BlockSize;
                long to = Math.Min(next * OwnBlocks.BlockSize, step.Offset + step.Length);
                _transaction.Write(
                    _collection,
                    _operation.Object,
                    from,
                    data.Slice((int)(from - step.Offset), (int)(to - from))
                );
                SizeAfter = Math.Max(SizeAfter, to);
            }
        }

        SetOwn(after);
        return ResultCode.Ok;
    }

    // False if the object owns all of its blocks.
    private bool TryGetOwn(out ReadOnlyMemory<byte> own)
    {
        own = default;
        return !Exists || TryGetAttribute(s_own, out own);
    }

    private void SetOwn(byte[]? own)
    {
        if (own is not null)
        {
            Create();
            _transaction.SetAttribute(_collection, _operation.Object, s_own, own);
        }
    }

    private void Create()
    {
        if (!Exists)
        {
            _transaction.Touch(_collection, _operation.Object);
            Exists = true;
            SizeAfter = 0;
        }
    }

    private ResultCode RunData(in OperationStep step)
    {
        BufferSegment data = _operation.Data;
        if (
            step.Length < 0
            || step.Length > data.Length - _dataUsed
            || (step.Code == OperationCode.Write && step.Offset < 0)
        )
        {
            return ResultCode.Invalid;
        }

        long offset = step.Code switch
        {
            OperationCode.Write => step.Offset,
            OperationCode.Append => SizeAfter,
            _ => 0,
        };
        if (offset > _largest - step.Length)
        {
            return ResultCode.TooLarge;
        }

        ObjectId id = _operation.Object;
        Create();
        if (step.Code == OperationCode.WriteFull)
        {
            _transaction.Truncate(_collection, id, 0);
            SizeAfter = 0;
        }

        if (step.Length > 0)
        {
            _transaction.Write(_collection, id, offset, data.Slice(_dataUsed, (int)step.Length));
            _dataUsed += (int)step.Length;
            SizeAfter = Math.Max(SizeAfter, offset + step.Length);
        }
        else if (_transaction.Count == 0)
        {
            _transaction.Touch(_collection, id);
        }

        return ResultCode.Ok;
    }

    // Guards, and reads of metadata. Both see what earlier steps of the operation do.
    private ResultCode RunQuery(in OperationStep step)
    {
        switch (step.Code)
        {
            case OperationCode.AssertExists:
                return Exists ? ResultCode.Ok : ResultCode.NotFound;
            case OperationCode.AssertMissing:
                return Exists ? ResultCode.Exists : ResultCode.Ok;
            case OperationCode.AssertVersion:
                return (ulong)step.Offset == Visible.Number ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.CompareAttribute:
                TryGetAttribute(MetadataReads.AttributeName(step.Key), out ReadOnlyMemory<byte> attribute);
                return attribute.Span.SequenceEqual(step.Value) ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.CompareOmap:
                TryGetOmap(step.Key, out ReadOnlyMemory<byte> omap);
                return omap.Span.SequenceEqual(step.Value) ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.AssertNoOmap:
                return HasOmap(step.Key) ? ResultCode.GuardFailed : ResultCode.Ok;
            case OperationCode.GetAttribute:
                return TryGetAttribute(MetadataReads.AttributeName(step.Key), out ReadOnlyMemory<byte> value)
                    ? Answer(value.Span)
                    : ResultCode.NotFound;
            case OperationCode.GetOmap:
                return TryGetOmap(step.Key, out ReadOnlyMemory<byte> entry) ? Answer(entry.Span) : ResultCode.NotFound;
            case OperationCode.Stat:
                if (!Exists)
                {
                    return ResultCode.NotFound;
                }

                Span<byte> stat = stackalloc byte[20];
                MetadataReads.EncodeStat(stat, SizeAfter, Visible);
                return Answer(stat);
            default:
                // Reads of data and listings do not mix with changes in one operation.
                return ResultCode.NotSupported;
        }
    }

    private ResultCode Answer(ReadOnlySpan<byte> inline)
    {
        HasInline = true;
        OperationReply.EncodeStep(_reply, ResultCode.Ok, 0, inline);
        return ResultCode.Ok;
    }

    private bool TryGetAttribute(string name, out ReadOnlyMemory<byte> value)
    {
        value = default;
        ReadOnlySpan<TransactionStep> steps = _transaction.Steps;
        for (int i = steps.Length - 1; i >= 0; i--)
        {
            _lookedAt++;
            ref readonly TransactionStep step = ref steps[i];
            switch (step.Code)
            {
                case TransactionCode.SetAttribute when step.Name == name:
                    value = step.Value;
                    return true;
                case TransactionCode.Clone:
                    return _store.TryGetAttribute(_collection, step.Object!, name, out value);
                case TransactionCode.Remove:
                case TransactionCode.RemoveAttribute when step.Name == name:
                    return false;
                default:
                    break;
            }
        }

        return _store.TryGetAttribute(_collection, _operation.Object, name, out value);
    }

    private bool TryGetOmap(ReadOnlySpan<byte> key, out ReadOnlyMemory<byte> value)
    {
        value = default;
        ReadOnlySpan<TransactionStep> steps = _transaction.Steps;
        for (int i = steps.Length - 1; i >= 0; i--)
        {
            _lookedAt++;
            ref readonly TransactionStep step = ref steps[i];
            switch (step.Code)
            {
                case TransactionCode.SetOmap when key.SequenceEqual(step.Key.Span):
                    value = step.Value;
                    return true;
                case TransactionCode.Clone:
                    return _store.TryGetOmap(_collection, step.Object!, key, out value);
                case TransactionCode.Remove or TransactionCode.ClearOmap:
                case TransactionCode.RemoveOmap when key.SequenceEqual(step.Key.Span):
                case TransactionCode.RemoveOmapRange
                    when key.SequenceCompareTo(step.Key.Span) >= 0 && key.SequenceCompareTo(step.Value.Span) < 0:
                    return false;
                default:
                    break;
            }
        }

        return _store.TryGetOmap(_collection, _operation.Object, key, out value);
    }

    // Whether a key begins with the prefix, after the steps so far: one that they set, or one of the store's that they
    // leave.
    private bool HasOmap(ReadOnlySpan<byte> prefix)
    {
        ObjectId? source = _operation.Object;
        foreach (ref readonly TransactionStep step in _transaction.Steps)
        {
            if (++_lookedAt > OperationLimits.MostLookedAt)
            {
                return true; // the operation is refused anyway
            }

            switch (step.Code)
            {
                case TransactionCode.SetOmap when step.Key.Span.StartsWith(prefix) && TryGetOmap(step.Key.Span, out _):
                    return true;
                case TransactionCode.Remove or TransactionCode.ClearOmap:
                    source = null;
                    break;
                case TransactionCode.Clone:
                    source = step.Object;
                    break;
                default:
                    break;
            }
        }

        ReadOnlySpan<byte> from = prefix;
        while (
            source is not null
            && MetadataReads.TryFindOmap(_store, _collection, source, prefix, from, out ReadOnlyMemory<byte> key)
        )
        {
            if (TryGetOmap(key.Span, out _) || _lookedAt > OperationLimits.MostLookedAt)
            {
                return true;
            }

            from = BehindRemoved(key.Span);
        }

        return false;
    }

    // Where to look on after a key that the steps remove: a removed range is passed at once, however many keys it held.
    private readonly ReadOnlySpan<byte> BehindRemoved(ReadOnlySpan<byte> key)
    {
        ReadOnlySpan<byte> next = (byte[])[.. key, 0];
        foreach (ref readonly TransactionStep step in _transaction.Steps)
        {
            if (
                step.Code == TransactionCode.RemoveOmapRange
                && key.SequenceCompareTo(step.Key.Span) >= 0
                && next.SequenceCompareTo(step.Value.Span) < 0
            )
            {
                next = step.Value.Span;
            }
        }

        return next;
    }
}
