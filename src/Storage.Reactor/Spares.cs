namespace Storage.Reactor;

/// <summary>Objects that are used again. The one given back last comes first: it is still in the processor's cache.
/// For one thread.</summary>
/// <typeparam name="T">What they are.</typeparam>
/// <param name="kept">How many wait at most; more are left to the collector.</param>
public sealed class Spares<T>(int kept = 1024)
    where T : class
{
    // In a structure, because each store into an array of a class checks the type.
    private ValueTuple<T?>[] _idle = [];
    private int _count;

    /// <summary>Takes one out.</summary>
    /// <returns>Null if there is none.</returns>
    public T? Take()
    {
        if (_count == 0)
        {
            return null;
        }

        ref T? place = ref _idle[--_count].Item1;
        T? spare = place;
        place = null;
        return spare;
    }

    /// <summary>Gives one back.</summary>
    /// <param name="spare">Nobody uses it any more.</param>
    public void Return(T spare)
    {
        if (_count == _idle.Length && _count < kept)
        {
            Array.Resize(ref _idle, Math.Min(kept, (2 * _count) + 4));
        }

        if (_count < _idle.Length)
        {
            _idle[_count++].Item1 = spare;
        }
    }
}
