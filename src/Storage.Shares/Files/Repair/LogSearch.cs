namespace Storage.Files;

/// <summary>The changes of batches that follow each other without a gap.</summary>
/// <param name="Start">The position of the first batch.</param>
/// <param name="Changes">The changes, in their order.</param>
internal sealed record LogStretch(long Start, List<TreeChange> Changes)
{
    /// <summary>Where the next batch would begin.</summary>
    public LogPlace End { get; set; }
}

/// <summary>Finds all whole batches in a share's ring, also those before the checkpoint and behind damage.</summary>
internal static class LogSearch
{
    // Every ring ends at a multiple of this.
    private const int Mebibyte = 1 << 20;

    /// <summary>Returns the stretches of the log, the oldest first.</summary>
    /// <param name="disk">The volume.</param>
    /// <param name="ringBytes">The length of the ring, or more if that is not known.</param>
    /// <param name="salt">The share's salt; null for the one that most batches have.</param>
    /// <param name="damaged">Hears of batches that are whole, but malformed.</param>
    public static async Task<List<LogStretch>> RunAsync(
        ShareDisk disk,
        int ringBytes,
        ulong? salt,
        Action<string> damaged
    )
    {
        var ring = new byte[ringBytes];
        await ReadAsync(0, ringBytes);
        var batches = new List<(ulong Salt, LogPlace Place, LogStretch Batch)>();
        for (int offset = 0; offset < ringBytes; offset += FileLimits.BlockBytes)
        {
            (ulong stated, LogPlace place) = LogBatch.HeaderOf(ring.AsSpan(offset));
            try
            {
                if (stated == (salt ?? stated) && TryRead(ring, offset) is { } batch)
                {
                    batches.Add((stated, place, batch));

                    // The rest of the batch may hold a file's data, which must not pass for a further batch.
                    offset += (int)(batch.End.Position - place.Position) - FileLimits.BlockBytes;
                }
            }
            catch (ShareDamagedException e)
            {
                damaged(e.Message);
            }
        }

        var stretches = new List<LogStretch>();
        var ofShare = batches.GroupBy(one => one.Salt).MaxBy(group => group.Count())?.ToList();
        foreach ((_, LogPlace place, LogStretch batch) in (ofShare ?? []).OrderBy(one => one.Place.Position))
        {
            if (stretches is [.., var last] && last.End == place)
            {
                last.Changes.AddRange(batch.Changes);
                last.End = batch.End;
            }
            else
            {
                stretches.Add(batch);
            }
        }

        return stretches;

        // Halving finds the lost blocks, which stay zeroes.
        async Task ReadAsync(int offset, int bytes)
        {
            if (
                bytes > Mebibyte
                || (
                    !await disk.TryReadAsync(ShareLayout.Ring + offset, ring.AsMemory(offset, bytes))
                    && bytes > FileLimits.BlockBytes
                )
            )
            {
                int half = LogBatch.Pad(bytes / 2);
                await ReadAsync(offset, half);
                await ReadAsync(offset + half, bytes - half);
            }
        }
    }

    // A batch either lies in one piece, or goes on at the ring's beginning.
    private static LogStretch? TryRead(byte[] ring, int offset)
    {
        (ulong salt, LogPlace place) = LogBatch.HeaderOf(ring.AsSpan(offset));
        int length = LogBatch.LengthAt(ring.AsSpan(offset), salt, place.Position);
        int first = Mebibyte - (int)((ShareLayout.Ring + offset) % Mebibyte);
        var batch = new LogStretch(place.Position, []);
        bool isWhole =
            length > 0
            && (
                (
                    offset + length <= ring.Length
                    && LogBatch.TryRead(ring.AsSpan(offset, length), ref place, batch.Changes)
                )
                || (
                    first < length
                    && offset + first <= ring.Length
                    && LogBatch.TryRead(Wrapped(), ref place, batch.Changes)
                )
            );
        return isWhole ? batch with { End = place } : null;

        byte[] Wrapped() => [.. ring.AsSpan(offset, first), .. ring.AsSpan(0, length - first)];
    }
}
