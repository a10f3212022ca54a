namespace Storage.Reactor;

/// <summary>Objects that are used again. The one given back last comes first: it is still in the processor's cache.
/// For one thread.</summary>
/// <typeparam name="T">What they are.</typeparam>
/// <param name="kept">How many wait at most; more are left to the collector.</param>
public sealed class Spares<T>(int kept = 1024)
    where T : class
{
    private readonly Stack<T> _idle = new();

    /// <summary>Takes one out.</summary>
    /// <returns>Null if there is none.</returns>
    public T? Take() => _idle.TryPop(out T? spare) ? spare : null;

    /// <summary>Gives one back.</summary>
    /// <param name="spare">Nobody uses it any more.</param>
    public void Return(T spare)
    {
        if (_idle.Count < kept)
        {
            _idle.Push(spare);
        }
    }
}
