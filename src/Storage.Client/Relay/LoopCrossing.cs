using Storage.Reactor;

namespace Storage.Client;

/// <summary>Gathers calls on one loop, and hands them to another in batches and in their order.</summary>
internal sealed class LoopCrossing
{
    // A full batch leaves before the end of the pass, so that both loops work at the same time.
    private const int FullBatch = 16;

    private readonly IEventLoop _from;
    private readonly IEventLoop _to;
    private readonly Action<object?> _receive;
    private RelayedCall? _first;
    private RelayedCall? _last;
    private int _count;
    private long _arrived;

    public LoopCrossing(IEventLoop from, IEventLoop to, Action<RelayedCall> arrive)
    {
        (_from, _to) = (from, to);
        _receive = first =>
        {
            Volatile.Write(ref _arrived, _arrived + 1);
            for (var call = (RelayedCall?)first; call is not null; )
            {
                RelayedCall? next = call.Next; // before the call joins another batch
                arrive(call);
                call = next;
            }
        };
    }

    /// <summary>The batches that have left; for the loop that gathers.</summary>
    public long Sent { get; private set; }

    /// <summary>The batches that the other loop has begun with; for any thread.</summary>
    public long Arrived => Volatile.Read(ref _arrived);

    public void Add(RelayedCall call)
    {
        call.Next = null;
        if (_last is null)
        {
            _first = call;
            _from.Defer(static crossing => ((LoopCrossing)crossing!).Send(), this);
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
            Sent++;
            _to.Post(_receive, first);
        }
    }
}
