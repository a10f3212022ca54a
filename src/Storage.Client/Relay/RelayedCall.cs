using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Client;

/// <summary>One operation on its way to a helper and back; pooled. Only one loop uses it at a time.</summary>
internal sealed class RelayedCall : IValueTaskSource<OperationResult>
{
    private readonly HelperLink _link;
    private readonly Action _onAnswer;
    private ManualResetValueTaskSourceCore<OperationResult> _core;
    private ObjectRequest _request;
    private ClusterMap? _homeMap;
    private CancellationToken _cancellation;
    private Activity? _trace;
    private ValueTaskAwaiter<OperationResult> _answer;
    private OperationResult _result;
    private Exception? _failure;

    // Each thread has its own pool of replies. The call takes an empty one to the helper, for the one that it brings
    // back. Otherwise the helper would allocate each of them.
    private ReplyContent? _emptyReply;

    public RelayedCall(HelperLink link) => (_link, _onAnswer) = (link, OnAnswer);

    public RelayedCall? Next { get; set; }

    /// <summary>Takes an operation; on the home loop.</summary>
    public ValueTask<OperationResult> Prepare(in ObjectRequest request, ClusterMap map, CancellationToken cancellation)
    {
        (_request, _homeMap, _cancellation) = (request, map, cancellation);
        (_trace, _emptyReply) = (Tracing.Request, ReplyContent.Rent());
        return new(this, _core.Version);
    }

    /// <summary>Sends the operation; on the helper's loop.</summary>
    public void Start()
    {
        _emptyReply!.Return();
        _emptyReply = null;
        if (_link.Admit(_homeMap!, _request.Context.LockOwner) is not ResultCode.Ok and var refusal)
        {
            _result = OperationResult.Create(refusal);
            _link.Answer(this, refusal == ResultCode.Blocklisted);
            return;
        }

        try
        {
#pragma warning disable CA2012 // it is awaited once, by hand, so that no state machine is allocated
            _answer = (
                _trace is null ? _request.SendAsync(_link.Client, _cancellation) : SendTracedAsync()
            ).GetAwaiter();
#pragma warning restore CA2012
        }
        catch (ObjectDisposedException e)
        {
            _failure = e;
            _link.Answer(this, isFenced: false);
            return;
        }

        if (_answer.IsCompleted)
        {
            OnAnswer();
        }
        else
        {
            _answer.UnsafeOnCompleted(_onAnswer);
        }
    }

    /// <summary>Tells the awaiter; on the home loop.</summary>
    public void Complete()
    {
        (OperationResult result, Exception? failure) = (_result, _failure);
        (_result, _failure, _request, _homeMap, _cancellation, _trace) = (default, null, default, null, default, null);
        if (failure is null)
        {
            _core.SetResult(result);
        }
        else
        {
            _core.SetException(failure);
        }
    }

    public OperationResult GetResult(short token)
    {
        try
        {
            return _core.GetResult(token);
        }
        finally
        {
            _core.Reset();
            _link.Recycle(this);
        }
    }

    public ValueTaskSourceStatus GetStatus(short token) => _core.GetStatus(token);

    // It always completes on the home loop, so the awaiter needs no post to get back there.
    public void OnCompleted(
        Action<object?> continuation,
        object? state,
        short token,
        ValueTaskSourceOnCompletedFlags flags
    ) => _core.OnCompleted(continuation, state, token, flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext);

    // What an async function makes the current span is forgotten when it returns to the loop.
    private async ValueTask<OperationResult> SendTracedAsync()
    {
        Activity.Current = _trace;
        return await _request.SendAsync(_link.Client, _cancellation);
    }

    private void OnAnswer()
    {
        try
        {
            _result = _answer.GetResult();
            _request.Work?.AfterAnswer(_result);
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException or MalformedDataException)
        {
            _failure = e;
        }

        _answer = default;
        _link.Answer(this, _failure is null && _result.Result == ResultCode.Blocklisted);
    }
}
