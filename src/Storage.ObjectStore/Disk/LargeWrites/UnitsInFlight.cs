namespace Storage.ObjectStore.Disk;

/// <summary>Which data is not on the disk yet although block maps refer to it. Loop only.</summary>
internal sealed class UnitsInFlight(DataWriter writer, PackQueue packing, GatheredWrites sideWrites)
{
    /// <summary>True if there is any.</summary>
    public bool Any => writer.Count + packing.Count > 0 || !sideWrites.IsEmpty;

    public bool Contains(long unit) => !Find(unit).IsEmpty;

    /// <summary>Copies a block or a blob from the memory of the write that brings it to the disk.</summary>
    /// <returns>False if the disk has it.</returns>
    public bool TryCopy(long unit, Span<byte> target)
    {
        ReadOnlySpan<byte> found = Any ? Find(unit) : default;
        if (!found.IsEmpty)
        {
            found[..target.Length].CopyTo(target);
        }

        return !found.IsEmpty;
    }

    // A blob goes to the disk whole, with the others of its write.
    public bool Contains(in Piece piece) =>
        piece.Kind switch
        {
            PieceKind.Disk => Contains(piece.Unit),
            PieceKind.Blob => Contains(piece.Blob!.Unit),
            _ => false,
        };

    private ReadOnlySpan<byte> Find(long unit) =>
        writer.Find(unit) is { IsEmpty: false } written ? written
        : sideWrites.Find(unit) is { IsEmpty: false } gathered ? gathered
        : packing.Find(unit);
}
