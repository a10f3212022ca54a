namespace Storage.Files;

/// <summary>Bytes of a file that lie in a range of the share's volume.</summary>
/// <param name="Range">The index of that range.</param>
/// <param name="File">The file's number.</param>
/// <param name="Offset">The first byte, in the file.</param>
/// <param name="Length">The number of bytes.</param>
/// <param name="Path">One of the file's paths; null if it has no name.</param>
public readonly record struct FilePiece(int Range, ulong File, long Offset, long Length, string? Path = null);

/// <summary>Finds the files that have data in some ranges of a share's volume. It reads all of the tree, and writes
/// nothing. If the share is served meanwhile, the pages that are reused under it count as damaged.</summary>
public static class RangeOwners
{
    private const int MostPieces = 10_000;

    /// <summary>Searches a share.</summary>
    /// <param name="disk">The volume.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="ranges">Bytes of the volume, in their order.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The pieces, and false if there may be more: the tree is damaged, or there are too many.</returns>
    /// <exception cref="ShareDamagedException">Nothing can be found in the share.</exception>
    /// <exception cref="ShareStoppedException">The volume is gone, or may no longer be read.</exception>
    public static async Task<(List<FilePiece> Pieces, bool IsComplete)> FindAsync(
        ShareDisk disk,
        TimeProvider time,
        IReadOnlyList<(long From, long To)> ranges,
        CancellationToken cancellation
    )
    {
        var problems = new ProblemList();
        using ShareFileSystem mounted = await FileSystemCheck.MountDamagedAsync(disk, time, problems);
        MetadataStore store = mounted.Parts.Store;

        // Ranges may overlap, so an extent is looked up by how far the ranges up to each one reach.
        var reach = new long[ranges.Count];
        for (int i = 0; i < reach.Length; i++)
        {
            reach[i] = Math.Max(ranges[i].To, i == 0 ? 0 : reach[i - 1]);
        }

        var pieces = new List<FilePiece>();
        await foreach ((byte[] key, byte[]? value) in store.ScanAsync([]))
        {
            cancellation.ThrowIfCancellationRequested();
            if (TreeKeys.KindOf(key) == KeyKind.Extent && pieces.Count < MostPieces)
            {
                Add(TreeKeys.OwnerOf(key), FileExtent.Decode(new TreeEntry(key, value), store.Layout, disk.Size));
            }
        }

        Dictionary<ulong, string> paths = await FilePaths.FindAsync(
            store,
            pieces.Select(one => one.File),
            cancellation
        );
        return (
            pieces.ConvertAll(one => one with { Path = paths.GetValueOrDefault(one.File) }),
            problems.Count == 0 && pieces.Count < MostPieces
        );

        void Add(ulong file, FileExtent extent)
        {
            (long start, long end) = (extent.Run.Offset, extent.Run.Offset + extent.ValidBytes);
            int found = Array.BinarySearch(reach, start);
            for (int i = found < 0 ? ~found : found; i < ranges.Count && ranges[i].From < end; i++)
            {
                (long from, long to) = (Math.Max(start, ranges[i].From), Math.Min(end, ranges[i].To));
                if (from < to)
                {
                    pieces.Add(new(i, file, extent.Offset + (from - start), to - from));
                }
            }
        }
    }
}
