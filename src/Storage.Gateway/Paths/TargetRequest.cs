using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

internal enum TargetRequestKind
{
    Read,
    Extents,
    Flush,
    Write,
    Zero,
    ZeroAllocated,
    Discard,
    CompareAndWrite,

    /// <summary>A change of the reservations, during which no other request runs.</summary>
    Alone,
}

/// <summary>A host's request on its way through the <see cref="RequestQueue"/>. It is pooled, and its awaiter goes on
/// inline.</summary>
internal sealed class TargetRequest : IValueTaskSource<TargetOutcome>, ILinked<TargetRequest>
{
    private readonly RequestQueue _queue;
    private readonly Action _onAnswer;
    private ManualResetValueTaskSourceCore<TargetOutcome> _core;
    private ValueTaskAwaiter<ResultCode> _answer;
    private long _offset;
    private long _length;
    private BufferSegment _data;
    private BufferSegment _expected;
    private VolumeRead? _read;
    private List<VolumeExtent>? _extents;
    private Func<ValueTask>? _step;
    private TaskCompletionSource? _ended;
    private int _most;
    private int _difference;
    private int _aborts;
    private TargetStatus _lateVerdict;
    private CancellationToken _withdrawal;

    public TargetRequest(RequestQueue queue) => (_queue, _onAnswer) = (queue, OnAnswer);

    /// <summary>Whose request it is; null while it is spare.</summary>
    public TargetSession? Session { get; private set; }

    public TargetRequestKind Kind { get; private set; }

    public TargetRequest? Previous { get; set; }

    public TargetRequest? Next { get; set; }

    /// <summary>Completes when the request has ended and its awaiter was told.</summary>
    public Task Ended => (_ended ??= new TaskCompletionSource()).Task;

    private bool IsChange => Kind >= TargetRequestKind.Write;

    public TargetRequest Prepare(TargetSession session, TargetRequestKind kind, long offset, long length)
    {
        (Session, Kind, _offset, _length, _aborts) = (session, kind, offset, length, session.Reservations.Aborts);
        _withdrawal = session.Withdrawal;
        return this;
    }

    /// <summary>Queues the request that was prepared. One that is refused anyway does not move the lock.</summary>
    public ValueTask<TargetOutcome> Submit(
        BufferSegment data = default,
        BufferSegment expected = default,
        VolumeRead? read = null,
        List<VolumeExtent>? extents = null,
        int most = 0
    )
    {
        if (Validate(Session!) is not TargetStatus.Ok and var refusal)
        {
            Recycle();
            return new(new TargetOutcome(refusal));
        }

        (_data, _expected, _read, _extents, _most) = (data, expected, read, extents, most);
        return Enqueue();
    }

    /// <summary>Queues a step that is to run alone.</summary>
    public ValueTask<TargetOutcome> SubmitAlone(Func<ValueTask> step)
    {
        _step = step;
        return Enqueue();
    }

    /// <summary>Judges the request and carries it out.</summary>
    /// <param name="hasLock">The gateway holds the lock, and so knows the reservations. Only reads run without it.
    /// </param>
    public void Run(bool hasLock)
    {
        _lateVerdict = TargetStatus.Ok;
        if (hasLock && Judge(Session!) is not TargetStatus.Ok and var refusal)
        {
            _queue.OnEnded(this, refusal, null);
            return;
        }

        try
        {
#pragma warning disable CA2012 // it is awaited once, by hand, so that no state machine is allocated
            _answer = (hasLock ? StartAsync() : ReadWithoutLockAsync()).GetAwaiter();
#pragma warning restore CA2012
        }
#pragma warning disable CA1031 // the awaiter gets it
        catch (Exception e)
        {
            _queue.OnEnded(this, TargetStatus.PathError, e);
            return;
        }
#pragma warning restore CA1031

        if (_answer.IsCompleted)
        {
            OnAnswer();
        }
        else
        {
            _answer.UnsafeOnCompleted(_onAnswer);
        }
    }

    /// <summary>Tells the awaiter. The request may be in use again when this returns.</summary>
    public void Complete(TargetStatus status, Exception? failure = null)
    {
        TaskCompletionSource? ended = _ended;
        _ended = null;
        if (failure is null || ClusterFailure.Is(failure))
        {
            _core.SetResult(new TargetOutcome(status, status == TargetStatus.Miscompare ? _difference : 0));
        }
        else
        {
            _core.SetException(failure);
        }

        ended?.SetResult();
    }

    public TargetOutcome GetResult(short token)
    {
        try
        {
            return _core.GetResult(token);
        }
        finally
        {
            _core.Reset();
            Recycle();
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

    private ValueTask<TargetOutcome> Enqueue()
    {
        var outcome = new ValueTask<TargetOutcome>(this, _core.Version);
        _queue.Add(this);
        return outcome;
    }

    private void Recycle()
    {
        (Session, _data, _expected, _read, _extents, _step) = (null, default, default, null, null, null);
        _queue.Return(this);
    }

    private TargetStatus Validate(TargetSession session) =>
        session.HasEnded ? TargetStatus.PathError
        : IsChange && session.IsReadOnly ? TargetStatus.ReadOnly
        : _offset < 0 || _length < 0 || _length > session.Size - _offset ? TargetStatus.OutOfRange
        : TargetStatus.Ok;

    // The standards count a flush among the writes.
    private TargetStatus Judge(TargetSession session) =>
        session.HasEnded ? TargetStatus.PathError
        : Kind == TargetRequestKind.Alone ? TargetStatus.Ok
        : session.Reservations.Aborts != _aborts ? TargetStatus.Aborted
        : session.Reservations.Allows(
            Kind >= TargetRequestKind.Flush ? ReservationAccess.Write : ReservationAccess.Read
        )
            ? TargetStatus.Ok
        : TargetStatus.ReservationConflict;

    private ValueTask<ResultCode> StartAsync() =>
        Kind switch
        {
            TargetRequestKind.Read => Session!.Volume.ReadAsync(_offset, (int)_length, _read!),
            TargetRequestKind.Write => Session!.Volume.WriteAsync(_offset, _data, _withdrawal),
            TargetRequestKind.Zero => Session!.Volume.ZeroAsync(_offset, _length, keepAllocated: false, _withdrawal),
            TargetRequestKind.ZeroAllocated => Session!.Volume.ZeroAsync(
                _offset,
                _length,
                keepAllocated: true,
                _withdrawal
            ),
            TargetRequestKind.Discard => Session!.Volume.DiscardAsync(_offset, _length, _withdrawal),
            TargetRequestKind.Flush => Session!.Volume.FlushAsync(),
            TargetRequestKind.Extents => Session!.Volume.ListExtentsAsync(_offset, _length, _extents!, _most),
            TargetRequestKind.CompareAndWrite => CompareAndWriteAsync(),
            _ => RunStepAsync(),
        };

    // The reservations are read after the data. So a preempted host sees nothing that was written after its preemption.
    private async ValueTask<ResultCode> ReadWithoutLockAsync()
    {
        _lateVerdict = TargetStatus.PathError;
        try
        {
            ResultCode result = await StartAsync();
            await _queue.RefreshAsync();
            _lateVerdict = Judge(Session!);
            return result;
        }
        finally
        {
            if (_lateVerdict != TargetStatus.Ok)
            {
                _read?.Clear();
                _extents?.Clear();
            }
        }
    }

    private async ValueTask<ResultCode> CompareAndWriteAsync()
    {
        (ResultCode result, _difference) = await Session!.Volume.CompareAndWriteAsync(
            _offset,
            _expected,
            _data,
            _withdrawal
        );
        return result;
    }

    private async ValueTask<ResultCode> RunStepAsync()
    {
        await _step!();
        return ResultCode.Ok;
    }

    private void OnAnswer()
    {
        TargetStatus status = TargetStatus.PathError;
        Exception? failure = null;
        try
        {
            status = StatusOf(_answer.GetResult());
        }
#pragma warning disable CA1031 // the awaiter gets it
        catch (Exception e)
        {
            failure = e;
        }
#pragma warning restore CA1031

        _answer = default;
        _queue.OnEnded(this, status, failure);
    }

    private TargetStatus StatusOf(ResultCode result) =>
        result switch
        {
            _ when _lateVerdict != TargetStatus.Ok => _lateVerdict,
            ResultCode.Ok => TargetStatus.Ok,
            ResultCode.GuardFailed when Kind == TargetRequestKind.CompareAndWrite => TargetStatus.Miscompare,
            ResultCode.NoSpace => TargetStatus.NoSpace,
            _ when _queue.IsLost || Session!.HasEnded => TargetStatus.PathError,
            ResultCode.IoError when _withdrawal.IsCancellationRequested => TargetStatus.Aborted,
            ResultCode.NotPermitted when IsChange && Session.IsReadOnly => TargetStatus.ReadOnly,
            ResultCode.Blocklisted or ResultCode.NotPermitted => TargetStatus.PathError,
            ResultCode.Invalid => TargetStatus.OutOfRange,
            _ => TargetStatus.IoError,
        };
}
