namespace Storage.S3;

/// <summary>Makes the names that S3 draws repeatable on one thread. Names decide where objects lie, and a simulation's
/// seed has to repeat that.</summary>
public static class SeededNames
{
    /// <summary>What the calling thread draws ids and secret keys from; null for the system's secure source. Whoever
    /// knows the seed knows the keys, so no daemon sets this.</summary>
    [field: ThreadStatic]
    public static Random? Source { get; set; }
}
