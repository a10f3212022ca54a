namespace Storage.Gateway;

/// <summary>One instance of a server for each loop of a gateway that needs it. For any of the loops.</summary>
/// <typeparam name="T">The server. Each instance is used on its own loop only.</typeparam>
/// <param name="first">The instance of the first loop.</param>
/// <param name="create">Makes the instance of another loop, on which it is called.</param>
public sealed class PerLoop<T>(T first, Func<GatewayLoop, T> create)
    where T : class, IDisposable
{
    private readonly Lock _lock = new();
    private volatile (GatewayLoop Loop, T Instance)[] _others = [];
    private bool _isClosed;

    /// <summary>The instance of the loop on which this is called. After <see cref="CloseOthers"/>, a new one is
    /// disposed of before it is returned.</summary>
    public T On(GatewayLoop loop)
    {
        if ((loop.Number == 0 ? first : Array.Find(_others, other => other.Loop == loop).Instance) is { } known)
        {
            return known;
        }

        T instance = create(loop);
        lock (_lock)
        {
            _others = [.. _others, (loop, instance)];
            if (_isClosed)
            {
                instance.Dispose();
            }
        }

        return instance;
    }

    /// <summary>Calls the instances of the other loops, all at once.</summary>
    public Task<TResult[]> AskOthersAsync<TResult>(Func<T, Task<TResult>> ask) =>
        Task.WhenAll(_others.Select(other => other.Loop.Thread.InvokeAsync(() => ask(other.Instance))));

    /// <summary>Calls the instances of the other loops, one after the other.</summary>
    public async Task VisitOthersAsync(Action<T> visit)
    {
        foreach ((GatewayLoop loop, T instance) in _others)
        {
            await loop.Thread.InvokeAsync(() => visit(instance));
        }
    }

    /// <summary>Calls the instances of the other loops, and does not wait for them.</summary>
    public void TellOthers(Action<T> tell) =>
        Array.ForEach(_others, other => other.Loop.Send(() => tell(other.Instance)));

    /// <summary>Disposes of the instances of the other loops, and does not wait for that.</summary>
    public void CloseOthers()
    {
        lock (_lock)
        {
            _isClosed = true;
            TellOthers(instance => instance.Dispose());
        }
    }
}
