using System.Runtime.CompilerServices;

namespace Storage.Backup;

/// <summary>Reads a backup back, in order, several chunks ahead.</summary>
/// <param name="repository">Where it is.</param>
/// <param name="backup">The backup.</param>
public sealed class BackupReader(Repository repository, VolumeBackup backup)
{
    /// <summary>Reads the backup's data; everything is checked on the way.</summary>
    /// <param name="take">Called for each piece, in order, with its place in the volume. What is left out is
    /// zeroes.</param>
    /// <param name="progress">Told the share done, 0 to 1.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="start">Pieces that end at or before this byte are left out.</param>
    /// <exception cref="IOException">Something is missing or damaged.</exception>
    public Task ReadAsync(
        Func<long, ReadOnlyMemory<byte>, Task> take,
        Action<double>? progress,
        CancellationToken cancellation,
        long start = 0
    ) =>
        OrderedReads.RunAsync(
            ListChunksAsync(start, cancellation),
            (chunk, stop) => repository.ReadChunkAsync(chunk.Name, repository.ChunkSize, stop),
            async (chunk, content) =>
            {
                await take(
                    chunk.Offset,
                    content.AsMemory(0, (int)Math.Min(content.Length, backup.Size - chunk.Offset))
                );
                progress?.Invoke((double)chunk.Offset / backup.Size);
            },
            cancellation
        );

    private async IAsyncEnumerable<(long Offset, ChunkName Name)> ListChunksAsync(
        long start,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        ChunkName?[] pages = backup.PageNames();
        for (long number = start / repository.ChunkSize / IndexPage.Chunks; number < pages.Length; number++)
        {
            if (pages[number] is not { } name)
            {
                continue;
            }

            IndexPage page = await repository.ReadPageAsync(name, cancellation);
            for (int i = 0; i < IndexPage.Chunks; i++)
            {
                long offset = ((number * IndexPage.Chunks) + i) * repository.ChunkSize;
                if (page[i] is { } chunk && offset < backup.Size && offset + repository.ChunkSize > start)
                {
                    yield return (offset, chunk);
                }
            }
        }
    }
}
