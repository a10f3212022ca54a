using System.Buffers;

namespace Storage.Backup;

/// <summary>Brings an image into a repository: what has changed, in chunks, and an index of all.</summary>
/// <param name="repository">Where to.</param>
/// <param name="session">The session.</param>
/// <param name="image">What is backed up.</param>
public sealed class BackupWriter(Repository repository, BackupSession session, IVolumeImage image)
{
    private readonly int _chunkSize = repository.ChunkSize;
    private long _readBytes;

    /// <summary>Stores the image.</summary>
    /// <param name="previous">An earlier backup of the same volume, read after the session began; null if there is
    /// none.</param>
    /// <param name="isIncremental">The image lists what has changed since <paramref name="previous"/>.</param>
    /// <param name="progress">Told the share done, 0 to 1.</param>
    /// <param name="cancellation">Gives up; what was stored helps the next try.</param>
    /// <returns>Names of the index's pages, bytes that were read, and bytes that were added.</returns>
    public async Task<(IReadOnlyList<string?> Pages, long ReadBytes, long AddedBytes)> WriteAsync(
        VolumeBackup? previous,
        bool isIncremental,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        var chunks = new ChunkWriter(
            repository,
            session.Id,
            session.Garbage,
            await DamagedChunks.ListAsync(repository, cancellation)
        );
        ChunkName?[] before = previous?.PageNames() ?? [];
        var pages = new string?[VolumeBackup.PageCount(image.Size, _chunkSize)];
        for (int i = 0; i < pages.Length; i++)
        {
            ChunkName? page = await WritePageAsync(
                chunks,
                i,
                i < before.Length ? before[i] : null,
                isIncremental ? previous!.Size : null,
                share => progress?.Invoke((i + share) / pages.Length),
                cancellation
            );
            pages[i] = page?.ToString();
        }

        return (pages, _readBytes, chunks.AddedBytes);
    }

    private async Task<ChunkName?> WritePageAsync(
        ChunkWriter chunks,
        int number,
        ChunkName? before,
        long? sizeBefore,
        Action<double> progress,
        CancellationToken cancellation
    )
    {
        long covered = (long)IndexPage.Chunks * _chunkSize;
        long start = number * covered;
        long length = Math.Min(image.Size - start, covered);
        var wanted = new SortedSet<int>();
        foreach ((long offset, long count) in await image.ListAsync(start, length, cancellation))
        {
            for (
                long at = offset - start;
                at < offset - start + count;
                at = (at / _chunkSize * _chunkSize) + _chunkSize
            )
            {
                wanted.Add((int)(at / _chunkSize));
            }
        }

        // Nobody says that what lies beyond the smaller of two ends has changed, and it is gone all the same.
        long end = Math.Min(sizeBefore ?? image.Size, image.Size) - start;
        bool hasSameEnd = sizeBefore is null || sizeBefore == image.Size || end >= covered;
        if (!hasSameEnd && end > 0 && end % _chunkSize != 0)
        {
            wanted.Add((int)(end / _chunkSize));
        }

        bool stays = sizeBefore is not null && hasSameEnd && wanted.Count == 0;
        if (stays && (before is null || !chunks.MustLookAtPages))
        {
            return before;
        }

        IndexPage? known = await TryReadPageAsync(chunks, before, cancellation);
        IndexPage old = known ?? new IndexPage();
        var page = new IndexPage();
        for (int i = 0; sizeBefore is not null && i < IndexPage.Chunks && (long)i * _chunkSize < length; i++)
        {
            // Without the old page, nothing tells what the unchanged ranges hold.
            if (known is null || (old[i] is { } chunk && !chunks.MayUse(chunk)))
            {
                wanted.Add(i);
            }
            else if (!wanted.Contains(i))
            {
                page[i] = old[i];
            }
        }

        if (stays && wanted.Count == 0 && chunks.MayUse(before!.Value))
        {
            return before;
        }

        int done = 0;
        await Parallel.ForEachAsync(
            wanted,
            new ParallelOptions { MaxDegreeOfParallelism = Repository.Parallelism, CancellationToken = cancellation },
            async (index, stop) =>
            {
                page[index] = await WriteChunkAsync(chunks, start + ((long)index * _chunkSize), old[index], stop);
                progress((double)Interlocked.Increment(ref done) / wanted.Count);
            }
        );
        return page.IsEmpty ? null : await chunks.StoreAsync(page.Encode(), before, cancellation);
    }

    // Null if it is damaged.
    private async Task<IndexPage?> TryReadPageAsync(ChunkWriter chunks, ChunkName? name, CancellationToken cancellation)
    {
        try
        {
            return name is null ? new IndexPage() : await repository.ReadPageAsync(name.Value, cancellation);
        }
        catch (Exception e) when (DamagedChunks.IsDamage(e))
        {
            await chunks.MarkDamagedAsync(name!.Value, cancellation);
            return null;
        }
    }

    // Chunks at the volume's end are filled up with zeroes, and those with nothing else are not stored.
    private async Task<ChunkName?> WriteChunkAsync(
        ChunkWriter chunks,
        long offset,
        ChunkName? before,
        CancellationToken cancellation
    )
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(_chunkSize);
        try
        {
            Memory<byte> content = buffer.AsMemory(0, _chunkSize);
            int length = (int)Math.Min(_chunkSize, image.Size - offset);
            await image.ReadAsync(offset, content[..length], cancellation);
            content.Span[length..].Clear();
            Interlocked.Add(ref _readBytes, length);
            return content.Span.IndexOfAnyExcept((byte)0) < 0
                ? null
                : await chunks.StoreAsync(content, before, cancellation);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }
}
