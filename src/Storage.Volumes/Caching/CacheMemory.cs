namespace Storage.Volumes;

/// <summary>The memory that the caches of all volumes of a gateway share. Who gets none does without. Loop
/// only.</summary>
/// <param name="budget">Bytes.</param>
internal sealed class CacheMemory(long budget = CacheMemory.OfGateway)
{
    /// <summary>Bytes that a gateway has for it.</summary>
    public const long OfGateway = 256 << 20;

    /// <summary>Bytes that are taken.</summary>
    public long Used { get; private set; }

    /// <summary>Takes bytes, if there are so many.</summary>
    public bool TryTake(long bytes)
    {
        bool fits = Used + bytes <= budget;
        Used += fits ? bytes : 0;
        return fits;
    }

    /// <summary>Gives bytes back.</summary>
    public void Give(long bytes) => Used -= bytes;
}
