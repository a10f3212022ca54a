using System.Threading.Tasks.Sources;
using Storage.Block;
using Storage.Client;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

internal enum RequestKind
{
    Read,
    Write,
    Zero,
    ZeroAllocated,
    Discard,
    Extents,
    Flush,
}

/// <summary>
/// A request on a volume: split at object boundaries, a bounded number of parts under way at once. Pooled by the
/// volume; completes on the loop and continues inline.
/// </summary>
internal sealed partial class VolumeRequest(Volume volume) : IValueTaskSource<ResultCode>, ILinked<VolumeRequest>
{
    internal const int MostPartsUnderWay = 64;
    private const long Block = 4096; // of which objects store all or nothing

    // Of a question about block status that one range is enough for; doubled with each answer.
    private const int FirstQuestions = 4;
    private const long LongestHole = 1 << 30; // in one part; neighbours are joined

    private readonly List<ObjectPart> _ordered = [];
    private ManualResetValueTaskSourceCore<ResultCode> _core;
    private long _end;
    private long _cursor;
    private int _outstanding;
    private int _width; // for block status: objects that may be asked at once,
    private int _collected; // parts whose answers were taken over,
    private int _mostExtents; // ranges that are wanted,
    private ulong _since; // and the snapshot since which changes are wanted, or 0
    private ObjectIndexes? _present; // the objects that may exist, if that is known
    private bool _needsMap; // before the first part is sent
    private bool _advancing;
    private ResultCode _result;
    private Exception? _failure;
    private CancellationToken _cancellation;
    private SectorCipher? _cipher;

    public RequestKind Kind { get; private set; }

    public Volume Volume => volume;

    /// <summary>What its operations tell the OSDs, also those that read a clone's parent.</summary>
    public DataUsage Use { get; set; }

    /// <summary>A write may use the disks' reserve, as whatever frees space always may.</summary>
    public bool UsesReserve { get; set; }

    public BufferSegment Data { get; private set; }

    public VolumeRead? Read { get; private set; }

    public List<VolumeExtent>? Extents { get; private set; }

    /// <summary>Its place in the order of writes; for a flush, the last write it waits for.</summary>
    public ulong Ticket { get; set; }

    // Writes under way, in the order of tickets.
    public VolumeRequest? Previous { get; set; }

    public VolumeRequest? Next { get; set; }

    public bool IsWrite =>
        Kind is RequestKind.Write or RequestKind.Zero or RequestKind.ZeroAllocated or RequestKind.Discard;

    public long Offset { get; private set; }

    public long End => _end;

    public ValueTask<ResultCode> Task => new(this, _core.Version);

    public void Prepare(
        RequestKind kind,
        long offset,
        long length,
        BufferSegment data,
        VolumeRead? read,
        List<VolumeExtent>? extents,
        CancellationToken cancellation
    )
    {
        Kind = kind;
        Offset = _cursor = offset;
        _end = offset + length;
        Data = data;
        data.Buffer?.Retain();
        Read = read;
        Extents = extents;
        _cancellation = cancellation;
        _result = ResultCode.Ok;
        _failure = null;
        _collected = 0;
        _needsMap =
            Kind is RequestKind.Zero or RequestKind.Discard && length >> volume.Info.ObjectOrder > MostPartsUnderWay;
        Invariant.Holds(_outstanding == 0 && _ordered.Count == 0);
    }

    /// <summary>Has the data of a write encrypted, or lets helpers decrypt that of a read; null for neither.</summary>
    public void UseCipher(SectorCipher? cipher)
    {
        _cipher = cipher;
        cipher?.Retain();
    }

    /// <summary>Starts to find out what was asked about block status.</summary>
    /// <param name="most">The most ranges wanted.</param>
    /// <param name="present">Objects that may exist; null if that is not known.</param>
    /// <param name="since">A snapshot: what may have changed since is wanted, not what holds data. 0 for none.</param>
    public void FindExtents(int most, ObjectIndexes? present, ulong since)
    {
        _since = since;
        _mostExtents = most;
        _present = present;
        _width = most == 1 ? FirstQuestions : MostPartsUnderWay;
        Advance();
    }

    /// <summary>Starts what may be started; completes the request when nothing is left.</summary>
    public void Advance()
    {
        if (_advancing)
        {
            return;
        }

        if (_needsMap)
        {
            _needsMap = false;
            _outstanding++;
            volume.Failures.Watch(SkipHolesAsync());
            return;
        }

        _advancing = true;
        bool going = true;
        while (going && _cursor < _end && _outstanding < (Kind == RequestKind.Extents ? _width : MostPartsUnderWay))
        {
            StartPart();
            going = _result == ResultCode.Ok && _failure is null;
        }

        _advancing = false;
        if (_outstanding == 0)
        {
            Finish();
        }
    }

    // Most of a large range was never written: that need not be freed. The map throws nothing.
    private async Task SkipHolesAsync()
    {
        _present = await volume.ReadMapAsync(this, since: 0);
        _outstanding--;
        Advance();
    }

    /// <summary>Ends it before any part was sent.</summary>
    public void Refuse(ResultCode result, Exception? failure)
    {
        _needsMap = false;
        _result = result;
        _failure = failure;
        _cursor = _end;
        Advance();
    }

    public void OnPartCompleted(ObjectPart part, ResultCode result, Exception? failure)
    {
        _outstanding--;
        part.IsAnswered = true;
        if (result == ResultCode.NotFound || HasEnoughExtents)
        {
            result = ResultCode.Ok; // an object never written, or discarded: a hole
        }

        if (_result == ResultCode.Ok)
        {
            _result = result;
        }

        _failure ??= HasEnoughExtents ? null : failure;
        if (Kind == RequestKind.Extents)
        {
            CollectAnswered();
        }
        else if (Kind is not RequestKind.Read)
        {
            volume.Return(part);
        }

        if (_result != ResultCode.Ok || _failure is not null)
        {
            _cursor = _end;
        }

        Advance();
    }

    public void CompleteFlush() => _core.SetResult(ResultCode.Ok);

    public ResultCode GetResult(short token)
    {
        try
        {
            return _core.GetResult(token);
        }
        finally
        {
            _core.Reset();
            volume.Return(this);
        }
    }

    public ValueTaskSourceStatus GetStatus(short token) => _core.GetStatus(token);

    // It always completes on the loop, so the awaiter needs no post to get back there.
    public void OnCompleted(
        Action<object?> continuation,
        object? state,
        short token,
        ValueTaskSourceOnCompletedFlags flags
    ) => _core.OnCompleted(continuation, state, token, flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext);

    private void StartPart()
    {
        long objectSize = volume.Info.ObjectSize;
        long index = _cursor >> volume.Info.ObjectOrder;
        long within = _cursor & (objectSize - 1);
        int length = (int)Math.Min(objectSize - within, _end - _cursor);
        long next = _present?.Next(index, ((_end - 1) >> volume.Info.ObjectOrder) + 1) ?? index;
        if (next != index && Kind != RequestKind.Extents && volume.ParentAt(_cursor) is null)
        {
            _cursor = Math.Min(next << volume.Info.ObjectOrder, _end);
            return;
        }

        ObjectPart part = volume.RentPart();
        if (next != index && Kind == RequestKind.Extents)
        {
            // Nothing is stored up to there, or to the end; but a parent may show something.
            part.Offset = _cursor;
            part.Length = (int)Math.Min(Math.Min(next << volume.Info.ObjectOrder, _end) - _cursor, LongestHole);
            _cursor += part.Length;
            _ordered.Add(part);
            if (_since == 0 && volume.ParentAt(part.Offset) is { } shown)
            {
                _outstanding++;
                part.CompleteFromParent(this, shown);
                return;
            }

            part.IsAnswered = true;
            CollectAnswered();
            return;
        }

        part.Offset = _cursor;
        part.Length = length;
        _cursor += length;
        _outstanding++;
        if (Kind is RequestKind.Read or RequestKind.Extents)
        {
            _ordered.Add(part);
        }

        if (volume.ParentAt(part.Offset) is { } parent)
        {
            StartPartOfClone(part, index, parent);
            return;
        }

        // What a whole object loses it need not have been.
        AddSteps(part, within, length == objectSize ? OperationCode.Remove : OperationCode.Zero);
        Send(part, index);
    }

    private void AddSteps(ObjectPart part, long within, OperationCode discard)
    {
        switch (Kind)
        {
            case RequestKind.Read:
                part.Operation.Add(OperationCode.Read, within, part.Length);
                if (_cipher is not null)
                {
                    part.Cipher.PlanRead(_cipher, part.Offset);
                }

                break;
            case RequestKind.Write:
                BufferSegment data = Data.Slice((int)(part.Offset - Offset), part.Length);
                part.Operation.AddData(
                    OperationCode.Write,
                    within,
                    _cipher is null ? data : part.Cipher.PlanWrite(_cipher, part.Offset, data)
                );
                break;
            case RequestKind.ZeroAllocated:
                for (int done = 0; done < part.Length; )
                {
                    int piece = Math.Min(part.Length - done, Volume.Zeroes.Capacity);
                    part.Operation.AddData(OperationCode.Write, within + done, Volume.Zeroes.Slice(0, piece));
                    done += piece;
                }

                break;
            case RequestKind.Extents when _since != 0:
                AddChanges(part, within);
                break;
            case RequestKind.Extents:
                part.Operation.Add(OperationCode.ListExtents, within, part.Length);
                break;
            default:
                part.Operation.Add(discard, within, part.Length);
                break;
        }
    }

    private void Send(ObjectPart part, long index) =>
        volume.StartPart(
            this,
            part,
            index,
            UsesReserve || Kind is RequestKind.Zero or RequestKind.Discard,
            _cancellation
        );

    private void Finish()
    {
        Collect();
        _cipher?.Release();
        _cipher = null;
        Data.Buffer?.Release();
        Data = default;
        Read = null;
        Extents = null;
        _present = null;
        _cancellation = default;
        Exception? failure = _failure;
        _failure = null;
        if (IsWrite)
        {
            volume.OnWriteFinished(this);
        }

        if (failure is not null)
        {
            _core.SetException(failure);
        }
        else
        {
            _core.SetResult(_result);
        }
    }

    private void Collect()
    {
        bool good = _result == ResultCode.Ok && _failure is null;
        if (Kind == RequestKind.Extents)
        {
            CollectAnswered();
            Invariant.Holds(_ordered.Count == 0);
            if (HasEnoughExtents)
            {
                Extents!.RemoveRange(_mostExtents, Extents.Count - _mostExtents);
            }

            return;
        }

        foreach (ObjectPart part in _ordered)
        {
            if (good && part.Composed is { } composed)
            {
                Read!.TakeOver(composed);
            }
            else if (good && _cipher is not null && part.Cipher.TakeDecrypted() is { IsEmpty: false } plain)
            {
                Read!.AddDecrypted(plain, part.Length);
            }
            else if (good)
            {
                Read!.Add(part.Data, part.Length);
                part.Data = default;
            }

            volume.Return(part);
        }

        _ordered.Clear();
    }

    // Takes the answers about block status over in their order, as soon as those before are there, and ends once there
    // are enough ranges.
    private void CollectAnswered()
    {
        while (_collected < _ordered.Count && _ordered[_collected] is { IsAnswered: true } part)
        {
            if (!HasEnoughExtents && _result == ResultCode.Ok && _failure is null)
            {
                CollectExtents(part);
            }

            _ordered[_collected++] = null!;
            _width = Math.Min(_width * 2, MostPartsUnderWay);
            volume.Return(part);
        }

        if (_collected == _ordered.Count || _collected >= MostPartsUnderWay)
        {
            _ordered.RemoveRange(0, _collected);
            _collected = 0;
        }

        if (HasEnoughExtents)
        {
            _cursor = _end;
        }
    }

    // One more than wanted shows that the last one is whole.
    private bool HasEnoughExtents => Kind == RequestKind.Extents && Extents!.Count > _mostExtents;

    private void CollectExtents(ObjectPart part)
    {
        long start = part.Offset & ~(volume.Info.ObjectSize - 1);
        long at = part.Offset;
        long end = part.Offset + part.Length;
        foreach (ObjectExtent extent in part.Extents)
        {
            // An object ends with its last byte, but clients like whole blocks.
            long from = Math.Clamp(start + (extent.Offset & ~(Block - 1)), at, end);
            long to = Math.Clamp(start + ((extent.Offset + extent.Length + Block - 1) & ~(Block - 1)), from, end);
            Append(at, from, false);
            Append(from, to, true);
            at = to;
        }

        Append(at, end, false);
    }

    private void Append(long from, long to, bool allocated) => Append(Extents!, from, to, allocated);

    /// <summary>Adds a range behind the last one, or to it if it is of the same kind.</summary>
    internal static void Append(List<VolumeExtent> extents, long from, long to, bool allocated)
    {
        if (from == to)
        {
            return;
        }

        if (
            extents.Count > 0
            && extents[^1] is { } last
            && last.IsAllocated == allocated
            && last.Offset + last.Length == from
        )
        {
            extents[^1] = last with { Length = to - last.Offset };
        }
        else
        {
            extents.Add(new VolumeExtent(from, to - from, allocated));
        }
    }
}
