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
            try
            {
                if ((TryRead(ring, offset, salt) ?? TryRebuild(ring, offset, salt)) is var (stated, place, batch))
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
    private static (ulong Salt, LogPlace Place, LogStretch Batch)? TryRead(byte[] ring, int offset, ulong? wanted)
    {
        (ulong salt, LogPlace place) = LogBatch.HeaderOf(ring.AsSpan(offset));
        int length = LogBatch.LengthAt(ring.AsSpan(offset), salt, place.Position);
        int first = Mebibyte - (int)((ShareLayout.Ring + offset) % Mebibyte);
        var batch = new LogStretch(place.Position, []);
        LogPlace start = place;
        bool isWhole =
            length > 0
            && salt == (wanted ?? salt)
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
        return isWhole ? (salt, start, batch with { End = place }) : null;

        byte[] Wrapped() => [.. ring.AsSpan(offset, first), .. ring.AsSpan(0, length - first)];
    }

    private static (ulong Salt, LogPlace Place, LogStretch Batch)? TryRebuild(byte[] ring, int offset, ulong? wanted)
    {
        int second = (offset + FileLimits.BlockBytes) % ring.Length;
        if (
            !ring.AsSpan(offset, FileLimits.BlockBytes).ContainsAnyExcept((byte)0)
            && !ring.AsSpan(second, FileLimits.BlockBytes).ContainsAnyExcept((byte)0)
        )
        {
            return null;
        }

        int wrapped = Math.Max(0, offset + LogParity.MostBytes - ring.Length);
        ReadOnlySpan<byte> blocks = ring.AsSpan(offset);
        return
            LogParity.TryRebuild(wrapped == 0 ? blocks : (byte[])[.. blocks, .. ring.AsSpan(0, wrapped)]) is { } batch
            ? TryRead(batch, 0, wanted)
            : null;
    }
}
