using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>The part of a request that falls into one data object; pooled by the volume.</summary>
internal sealed partial class ObjectPart
{
    private const int KeptExtents = 64; // of the many that an object may have

    private readonly Action _onCompleted;
    private ValueTaskAwaiter<OperationResult> _awaiter;
    private VolumeRequest? _request;
    private PartCipher? _cipher;
    private long _index;
    private string _name = "";

    public ObjectPart() => _onCompleted = OnCompletedLater;

    public ObjectOperation Operation { get; } = new();

    /// <summary>First byte in the volume.</summary>
    public long Offset { get; set; }

    public int Length { get; set; }

    public bool IsWrite => _request!.IsWrite;

    /// <summary>Its answer is there, or it needs none.</summary>
    public bool IsAnswered { get; set; }

    /// <summary>Gives up.</summary>
    public CancellationToken Cancellation { get; private set; }

    /// <summary>What it was last sent with.</summary>
    public OperationContext Context { get; private set; }

    /// <summary>What a read brought; a reference is held.</summary>
    public BufferSegment Data { get; set; }

    /// <summary>Its encryption or decryption, if its request has a cipher.</summary>
    public PartCipher Cipher => _cipher ??= new PartCipher();

    /// <summary>What a block status query brought; offsets in the object.</summary>
    public List<ObjectExtent> Extents { get; } = [];

    /// <summary>Says what it belongs to and where it goes; <see cref="Volume.Send"/> sends it.</summary>
    public void Prepare(
        VolumeRequest request,
        long index,
        string name,
        OperationContext context,
        CancellationToken cancellation
    )
    {
        _request = request;
        _index = index;
        _name = name;
        Cancellation = cancellation;
        Context = context;
    }

    /// <summary>Sends it, as a new operation: if it was sent before, it was refused and had no effect.</summary>
    public void Send(OperationContext context)
    {
        Context = context;
        Volume volume = _request!.Volume;
        _parent = volume.ParentAt(Offset);
        IDataWork? work = _cipher is { IsPlanned: true } ? _cipher : null;
        var request = new ObjectRequest(volume.Info.PoolId, _name, Operation, context, work);
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = volume.Route.ExecuteAsync(_index, in request, Cancellation, volume.OtherReader).GetAwaiter();
#pragma warning restore CA2012
        if (_awaiter.IsCompleted)
        {
            OnCompleted();
        }
        else
        {
            _awaiter.UnsafeOnCompleted(_onCompleted);
        }
    }

    /// <summary>Makes the part ready for another request.</summary>
    public void Clear()
    {
        Operation.Clear();
        Data.Buffer?.Release();
        Data = default;
        Extents.Clear();
        Extents.Capacity = Math.Min(Extents.Capacity, KeptExtents);
        IsAnswered = false;
        ClearParent();
        _request = null;
        _cipher?.Clear();
        Cancellation = default;
        Context = default;
    }

    /// <summary>Ends it without sending it again.</summary>
    public void End(ResultCode result, Exception? failure) => _request!.OnPartCompleted(this, result, failure);

    // Called by the client, which serves other volumes too. The layers above continue within this call.
    private void OnCompletedLater()
    {
        VolumeFailures failures = _request!.Volume.Failures;
        try
        {
            OnCompleted();
        }
        catch (Exception failure) when (failures.AreContained)
        {
            failures.Report(failure);
        }
    }

    private void OnCompleted()
    {
        _request!.Volume.Route.End(_index);
        ResultCode result = ResultCode.Ok;
        Exception? failure = null;
        try
        {
            using OperationResult answer = _awaiter.GetResult();
            result = answer.Result;
            if (result == ResultCode.Ok)
            {
                Take(answer);
            }
        }
        catch (Exception exception)
            when (exception is OperationCanceledException or ObjectDisposedException or MalformedDataException)
        {
            failure = exception;
        }

        _awaiter = default;
        if (result == ResultCode.StaleSnapshots)
        {
            _request!.Volume.OnStale(this);
        }
        else
        {
            if (result == ResultCode.Blocklisted)
            {
                _request!.Volume.OnFenced();
            }

            if (_parent is not null && failure is null && NeedsParent(result))
            {
                _request!.Volume.Failures.Watch(CompleteFromParentAsync(_parent));
            }
            else
            {
                End(result, failure);
            }
        }
    }

    private void Take(OperationResult answer)
    {
        int step = IsOfClone ? TakeOwn(answer.InlineOf(0)) : 0;
        switch (_request!.Kind)
        {
            case RequestKind.Read:
                BufferSegment data = answer.DataOf(step);
                data.Buffer?.Retain();
                Data = data;
                break;
            case RequestKind.Extents:
                answer.ExtentsOf(step, Extents);
                break;
            default:
                break;
        }
    }
}
