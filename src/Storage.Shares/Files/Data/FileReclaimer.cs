namespace Storage.Files;

/// <summary>Frees what removed and shortened files leave, in small transactions. The orphan list keeps that work across
/// a crash.</summary>
internal sealed class FileReclaimer(
    MetadataStore store,
    InodeTable inodes,
    ExtentTable extents,
    UnmappedBlocks unmapped,
    BlockRangeLocks locks
)
{
    /// <summary>The extents that one transaction takes out of a file.</summary>
    public const int ExtentsAtOnce = 16;

    private const int FilesAtOnce = 32;
    private const int AttributePartsAtOnce = 12;

    private bool _hasNews;
    private bool _mustRetry;

    /// <summary>Goes through the orphan list.</summary>
    public SerialWork Work => field ??= new(store.Background, ReclaimAsync);

    /// <summary>Takes blocks out of a file, and lists them as unmapped. The caller stores the record.</summary>
    public List<BlockRun> Unmap(TreeTransaction transaction, ref Inode file, long block, long endBlock)
    {
        List<BlockRun> runs = extents.Remove(transaction, file.Number, block, endBlock, ExtentsAtOnce);
        runs.ForEach(run => run.Put(transaction, KeyKind.Unmapped));
        file = file with { Blocks = Math.Max(0, file.Blocks - runs.Sum(run => run.Count)) };
        return runs;
    }

    /// <summary>The orphan list has new work.</summary>
    public void Wake()
    {
        _hasNews = true;
        if (!store.IsReadOnly)
        {
            Work.Start();
        }
    }

    /// <summary>Goes on with what had no room before.</summary>
    public void Retry()
    {
        if (_mustRetry && !store.Room.RefusesChanges)
        {
            Wake();
        }
    }

    /// <summary>Frees all that a shortened file has beyond its end. No read or write uses those blocks, so any number
    /// of callers may do this at once.</summary>
    public Task<FileError> FinishCutAsync(ulong number) => RunStepsAsync(transaction => Cut(transaction, number));

    private async Task ReclaimAsync()
    {
        await Task.Yield(); // the transaction that has woken it is not over yet
        while (_hasNews)
        {
            (_hasNews, _mustRetry) = (false, false);
            for (
                long next = 0;
                await ListAsync(next) is { IsOk: true, Value: [.., var last] orphans };
                next = (long)last + 1
            )
            {
                FileError[] results = await Task.WhenAll(orphans.Select(ReclaimAsync));
                _mustRetry |= results.Contains(FileError.NoSpace);
            }
        }
    }

    private ValueTask<FileResult<List<ulong>>> ListAsync(long first) =>
        store.RunAsync<List<ulong>>(
            transaction =>
            {
                var orphans = new List<ulong>();
                for (long next = first; orphans.Count < FilesAtOnce; next = (long)orphans[^1] + 1)
                {
                    if (!transaction.TrySeek(InodeTable.OrphanKeyOf((ulong)next), out TreeEntry entry))
                    {
                        break;
                    }

                    orphans.Add((ulong)TreeKeys.NumberOf(entry.Key));
                }

                return orphans;
            },
            isStep: true
        );

    private async Task<FileError> ReclaimAsync(ulong number)
    {
        FileResult<Inode?> found = await store.RunAsync<Inode?>(
            transaction => InodeTable.FindStored(transaction, number),
            isStep: true
        );
        if (found.Value is not { Links: 0 } || inodes.Defers(number))
        {
            return found.IsOk ? await FinishCutAsync(number) : found.Error;
        }

        // Nothing new begins on such a file, but a read or a write may be under way.
        using BlockRangeLocks.Turn turn = locks.Enter(number, 0, FileLimits.LargestFile, isExclusive: true);
        await turn.Ready;
        return await RunStepsAsync(transaction => Erase(transaction, number));
    }

    private async Task<FileError> RunStepsAsync(Func<TreeTransaction, FileResult<Step>> step)
    {
        while (true)
        {
            FileResult<Step> result = await store.RunAsync(step);
            await unmapped.FreeAsync(result.Value.Runs ?? []);
            if (!result.IsOk || result.Value.IsLast)
            {
                return result.Error;
            }
        }
    }

    private Step Cut(TreeTransaction transaction, ulong number)
    {
        if (InodeTable.FindStored(transaction, number) is not { IsBeingCut: true } file)
        {
            return new([], IsLast: true);
        }

        List<BlockRun> runs = Unmap(transaction, ref file, FileExtent.BlocksFor(file.Size), long.MaxValue);
        bool isLast = runs.Count < ExtentsAtOnce;
        InodeTable.Put(transaction, file with { IsBeingCut = !isLast });
        if (isLast && file.Links > 0)
        {
            transaction.Delete(InodeTable.OrphanKeyOf(number));
        }

        return new(runs, isLast);
    }

    private Step Erase(TreeTransaction transaction, ulong number)
    {
        if (InodeTable.FindStored(transaction, number) is not { } file)
        {
            return new([], IsLast: true);
        }

        List<BlockRun> runs = Unmap(transaction, ref file, 0, long.MaxValue);
        byte[] attributes = TreeKeys.Of(number, KeyKind.Attribute);
        int parts = 0;
        for (; parts < AttributePartsAtOnce && transaction.TrySeek(attributes, out TreeEntry part); parts++)
        {
            transaction.Delete(part.Key.ToArray());
        }

        bool isLast = runs.Count < ExtentsAtOnce && parts < AttributePartsAtOnce;
        if (isLast)
        {
            InodeTable.Erase(transaction, file);
        }
        else
        {
            InodeTable.Put(transaction, file);
        }

        return new(runs, isLast);
    }

    private readonly record struct Step(List<BlockRun> Runs, bool IsLast);
}
