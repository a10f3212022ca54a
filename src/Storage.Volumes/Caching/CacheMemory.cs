namespace Storage.Volumes;

/// <summary>The memory that the caches of all volumes of a gateway share. Who gets none does without. For any
/// loop.</summary>
/// <param name="budget">Bytes.</param>
internal sealed class CacheMemory(long budget = CacheMemory.OfGateway)
{
    /// <summary>Bytes that a gateway has for it unless it is told otherwise, and the most for one volume.</summary>
    public const long OfGateway = 256 << 20;

    private long _used;

    /// <summary>Bytes that may be taken.</summary>
    public long Budget { get; set; } = budget;

    /// <summary>Bytes that are taken.</summary>
    public long Used => Volatile.Read(ref _used);

    /// <summary>Takes bytes, if there are so many.</summary>
    public bool TryTake(long bytes)
    {
        for (long used = Used; used + bytes <= Budget; used = Used)
        {
            if (Interlocked.CompareExchange(ref _used, used + bytes, used) == used)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Gives bytes back.</summary>
    public void Give(long bytes) => Interlocked.Add(ref _used, -bytes);
}
