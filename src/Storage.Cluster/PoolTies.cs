namespace Storage.Cluster;

/// <summary>How clones and moved volumes tie a pool that is being removed to others. The map does not show volumes, so
/// the monitors learn this from whoever has read the pools.</summary>
/// <param name="NeededBy">The ids of the pools in the trash whose volumes read from it.</param>
/// <param name="ReadsFrom">The ids of the pools from which its own volumes read.</param>
public sealed record PoolTies(IReadOnlyCollection<long> NeededBy, IReadOnlyCollection<long> ReadsFrom)
{
    /// <summary>No tie is known.</summary>
    public static PoolTies None { get; } = new([], []);

    /// <summary>Whether there is none.</summary>
    public bool IsEmpty => NeededBy.Count + ReadsFrom.Count == 0;
}
