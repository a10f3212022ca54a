namespace Storage.Files;

/// <summary>Borrows blocks for the tree's pages from the allocator, and gives those back that the tree has left.
/// </summary>
internal sealed class PageRuns(MetadataStore store, ZoneAllocator allocator, UnmappedBlocks unmapped)
{
    /// <summary>Gives empty runs back.</summary>
    public SerialWork Return => field ??= new(store.Background, ReturnAsync);

    /// <summary>Adds a run within a transaction.</summary>
    /// <returns>False if the share has no free blocks that would hold a page.</returns>
    public bool TryBorrow(TreeTransaction transaction)
    {
        allocator.Grow(transaction); // a share without a free page could not use new zones otherwise
        if (allocator.TakeForPages(transaction) is not { IsEmpty: false } run)
        {
            return false;
        }

        run.Put(transaction, KeyKind.PageRun);
        transaction.GainedPages = run.Count / TreePage.Blocks;
        transaction.Then = () => store.Space.Add(run);
        return true;
    }

    public async Task<bool> BorrowAsync() =>
        (
            await store.RunAsync<bool>(transaction => TryBorrow(transaction) ? true : FileError.NoSpace, isStep: true)
        ).IsOk;

    private async Task ReturnAsync()
    {
        while (store.Space.TakeEmptyRun(store.Room.KeptPages + store.Tree.DirtyPages) is { IsEmpty: false } run)
        {
            FileResult<bool> moved = await store.RunAsync<bool>(transaction =>
            {
                run.Delete(transaction, KeyKind.PageRun);
                run.Put(transaction, KeyKind.Unmapped);
                return true;
            });
            if (!moved.IsOk)
            {
                store.Space.Add(run);
                return;
            }

            await unmapped.FreeAsync([run]);
        }
    }
}
