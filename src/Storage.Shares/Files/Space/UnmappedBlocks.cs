namespace Storage.Files;

/// <summary>
/// Frees blocks that are taken but belong to no file. Every block passes through that state on its way into a file and
/// out of it, under an entry of the kind <see cref="KeyKind.Unmapped"/>. So a crash leaks nothing. And a block is used
/// again only after its removal from the file is durable and its discard has ended. Otherwise a crash could show one
/// file another's data, or a late discard could erase the new data.
/// </summary>
internal sealed class UnmappedBlocks(MetadataStore store, ZoneAllocator allocator)
{
    private const int RunsAtOnce = 8;

    private readonly List<BlockRun> _leftOver = [];

    /// <summary>Frees what was left over.</summary>
    public SerialWork Retry => field ??= new(store.Background, RetryAsync);

    /// <summary>Takes over what the last mount has left. To be called before any file is written.</summary>
    /// <exception cref="ShareDamagedException">The list cannot be read.</exception>
    public async ValueTask LoadAsync() => _leftOver.AddRange(await store.ListRunsAsync(KeyKind.Unmapped));

    /// <summary>Frees blocks that no durable file has, and that no read or write uses any more.</summary>
    public async ValueTask FreeAsync(IReadOnlyList<BlockRun> runs)
    {
        foreach (BlockRun[] some in runs.Chunk(RunsAtOnce))
        {
            store.Background.ThrowIfStopped();
            await Task.WhenAll(some.Select(store.Disk.DiscardAsync));
            FileResult<bool> freed = await store.RunAsync<bool>(
                transaction =>
                {
                    foreach (BlockRun run in some)
                    {
                        run.Delete(transaction, KeyKind.Unmapped);
                        allocator.Free(transaction, run);
                    }

                    return true;
                },
                isStep: true
            );
            if (freed.Error == FileError.NoSpace)
            {
                _leftOver.AddRange(some);
            }
        }
    }

    private async Task RetryAsync()
    {
        if (!store.Room.RefusesChanges)
        {
            BlockRun[] runs = [.. _leftOver];
            _leftOver.Clear();
            await FreeAsync(runs);
        }
    }
}
