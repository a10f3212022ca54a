namespace Storage.ObjectStore;

/// <summary>Where a store keeps one block of an object. The default stands for a hole.</summary>
/// <param name="Address">Above 0 if the block has its place. Two blocks have the same such address exactly if they
/// share their space. A transaction, or the store's own work, may change it.</param>
/// <param name="Checksum">The CRC-32C of the whole block; null if the store keeps none, as for compressed data.</param>
public readonly record struct BlockPlace(long Address, uint? Checksum)
{
    /// <summary>A block that was written a moment ago and has no place yet. It cannot be shared until it has.</summary>
    public static BlockPlace InJournal => new(-1, null);

    /// <summary>Whether the block is neither a hole nor <see cref="InJournal"/>.</summary>
    public bool IsPlaced => Address > 0;
}
