using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Has another loop's client carry out reads. It is called on the home loop and completes there, inline.
/// Reads and answers cross in batches, and nothing is allocated or copied for them.</summary>
internal sealed class ReadRelay : ForwardingClient
{
    private readonly IObjectClient _client;
    private readonly ReadHelpers _counter;
    private readonly Spares<Call> _spares = new();
    private readonly Crossing _there;
    private readonly Crossing _back;

    public ReadRelay(GatewayLoop home, GatewayLoop helper, ReadHelpers counter)
        : base(home.Core.Store.Client)
    {
        (_client, _counter) = (helper.Core.Store.Client, counter);
        _there = new Crossing(home.Thread.Loop, helper.Thread.Loop, static call => call.Start());
        _back = new Crossing(helper.Thread.Loop, home.Thread.Loop, static call => call.Complete());
    }

    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        Call call = _spares.Take() ?? new Call(this);
        call.Request = (pool, objectName, operation, context, cancellation);
        _counter.PassedOn++;
        _there.Add(call);
        return call.Task;
    }

    /// <summary>Gathers calls on one loop, and hands them to another.</summary>
    private sealed class Crossing
    {
        // A full batch leaves before the end of the pass, so that both loops work at the same time.
        private const int FullBatch = 16;

        private readonly IEventLoop _from;
        private readonly IEventLoop _to;
        private readonly Action<object?> _receive;
        private Call? _first;
        private Call? _last;
        private int _count;

        public Crossing(IEventLoop from, IEventLoop to, Action<Call> arrive)
        {
            (_from, _to) = (from, to);
            _receive = first =>
            {
                for (var call = (Call?)first; call is not null; )
                {
                    Call? next = call.Next; // before the call joins another batch
                    arrive(call);
                    call = next;
                }
            };
        }

        public void Add(Call call)
        {
            call.Next = null;
            if (_last is null)
            {
                _first = call;
                _from.Defer(static crossing => ((Crossing)crossing!).Send(), this);
            }
            else
            {
                _last.Next = call;
            }

            _last = call;
            if (++_count == FullBatch)
            {
                Send();
            }
        }

        private void Send()
        {
            if (_first is { } first)
            {
                (_first, _last, _count) = (null, null, 0);
                _to.Post(_receive, first);
            }
        }
    }

    /// <summary>One read. Only one loop uses it at a time.</summary>
    private sealed class Call : IValueTaskSource<OperationResult>
    {
        private readonly ReadRelay _relay;
        private readonly Action _onAnswer;
        private ManualResetValueTaskSourceCore<OperationResult> _core;
        private ValueTaskAwaiter<OperationResult> _answer;
        private OperationResult _result;
        private Exception? _failure;

        public Call(ReadRelay relay) => (_relay, _onAnswer) = (relay, OnAnswer);

        public (long, string, ObjectOperation, OperationContext, CancellationToken) Request { get; set; }

        public Call? Next { get; set; }

        public ValueTask<OperationResult> Task => new(this, _core.Version);

        /// <summary>Sends the read; on the helper's loop.</summary>
        public void Start()
        {
            (long pool, string name, ObjectOperation operation, OperationContext context, var cancellation) = Request;
            try
            {
#pragma warning disable CA2012 // it is awaited once, by hand, so that no state machine is allocated
                _answer = _relay._client.ExecuteAsync(pool, name, operation, context, cancellation).GetAwaiter();
#pragma warning restore CA2012
            }
            catch (Exception e) when (ClusterFailure.Is(e))
            {
                _failure = e;
                _relay._back.Add(this);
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
            (_result, _failure, Request) = (default, null, default);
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
                _relay._spares.Return(this);
            }
        }

        public ValueTaskSourceStatus GetStatus(short token) => _core.GetStatus(token);

        // It always completes on the home loop, so the awaiter needs no post to get back there.
        public void OnCompleted(
            Action<object?> continuation,
            object? state,
            short token,
            ValueTaskSourceOnCompletedFlags flags
        ) =>
            _core.OnCompleted(
                continuation,
                state,
                token,
                flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext
            );

        private void OnAnswer()
        {
            try
            {
                _result = _answer.GetResult();
            }
            catch (Exception e) when (ClusterFailure.Is(e))
            {
                _failure = e;
            }

            _answer = default;
            _relay._back.Add(this);
        }
    }
}
