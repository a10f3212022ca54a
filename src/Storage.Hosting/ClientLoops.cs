using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Hosting;

/// <summary>Gives a gateway with threads of its own as many client loops as its traffic needs. Whenever one of them is
/// busy, another one starts, and stays.</summary>
public sealed class ClientLoops
{
    private readonly ClientSession _first;
    private readonly int _most;
    private readonly Action<string> _warn;
    private readonly double _busyShare = LoopLoad.BusyShare;
    private readonly SpreadObjectClient? _spread;
    private int _isStarting;

    /// <summary>Begins with one loop.</summary>
    /// <param name="first">The daemon's session, which owns the further ones.</param>
    /// <param name="most">The loops that it may use, 1 or more.</param>
    /// <param name="warn">Told if a loop cannot start.</param>
    public ClientLoops(ClientSession first, int most, Action<string> warn)
    {
        (_first, _most, _warn) = (first, most, warn);
        _spread = most > 1 ? new SpreadObjectClient(Watch(first)) : null;
    }

    /// <summary>The client for any thread.</summary>
    public IObjectClient Client => _spread ?? (IObjectClient)_first.Client;

    private LoopObjectClient Watch(ClientSession session) => new(session.Thread.Loop, new WatchedClient(session, this));

    private async Task GrowAsync()
    {
        if (_spread!.Count == _most || Interlocked.Exchange(ref _isStarting, 1) == 1)
        {
            return;
        }

        try
        {
            if (_spread.Count < _most)
            {
                _spread.Add(Watch(await _first.StartFurtherAsync(_spread.Count).ConfigureAwait(false)));
            }

            Volatile.Write(ref _isStarting, 0);
        }
#pragma warning disable CA1031 // logged; it is not tried again, and the loops that run do the work
        catch (Exception e)
#pragma warning restore CA1031
        {
            _warn($"loop {_spread.Count} cannot start, and the gateway goes on without it: {e.Message}");
        }
    }

    /// <summary>Measures its loop while operations pass. Lives on that loop.</summary>
    private sealed class WatchedClient(ClientSession session, ClientLoops loops) : ForwardingClient(session.Inner)
    {
        private LoopLoad? _load;
        private TimeSpan _due;

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            ReactorLoop loop = session.Thread.Loop;
            if (loop.Now >= _due)
            {
                // A longer time than for volumes, since a loop that has started is not given up again.
                _due = loop.Now + (5 * LoopLoad.Period);
                if (_load is null)
                {
                    _load = new LoopLoad(loop);
                }
                else if (_load.Measure() >= loops._busyShare)
                {
                    loops.GrowAsync().Watch();
                }
            }

            return base.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }
    }
}
