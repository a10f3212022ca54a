using Storage.Block;

namespace Storage.Files;

/// <summary>Sets space aside for files, and makes holes in them.</summary>
public sealed class FileSpace
{
    private const int BlockBytes = FileLimits.BlockBytes;

    private readonly FileSystemParts _parts;
    private readonly FileWrites _writes;

    internal FileSpace(FileSystemParts parts, FileWrites writes) => (_parts, _writes) = (parts, writes);

    /// <summary>Takes blocks of the share for the holes in a range, and makes the file at least so long. Nothing is
    /// written, so the pool sets nothing aside. After a refusal the file may have a part of the range.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public async ValueTask<FileError> AllocateAsync(FileUse use, long offset, long length)
    {
        if (length > FileLimits.LargestFile - offset)
        {
            return FileError.TooLarge;
        }

        FileResult<long> result = await AllocateInTurnAsync(use, offset, offset + length);
        return (
            result.Error == FileError.NoSpace
                ? await _parts.RetryForRoomAsync(use, same => AllocateInTurnAsync(same, offset, offset + length))
                : result
        ).Error;
    }

    /// <summary>Makes a range read as zeroes, and frees its whole blocks. The file's size stays.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public async ValueTask<FileError> DeallocateAsync(FileUse use, long offset, long length)
    {
        offset = Math.Min(offset, FileLimits.LargestFile);
        long end = offset + Math.Min(length, FileLimits.LargestFile - offset);
        using BlockRangeLocks.Turn turn = _parts.Locks.Enter(use.File, offset, end, isExclusive: true);
        await turn.Ready;
        (long block, long endBlock) = (FileExtent.BlocksFor(offset), end / BlockBytes);
        long headEnd = Math.Min(end, block * BlockBytes);
        FileError error = await ZeroAsync(use, offset, headEnd);
        error = error == FileError.None ? await ZeroAsync(use, Math.Max(headEnd, endBlock * BlockBytes), end) : error;
        for (bool hasMore = true; error == FileError.None && hasMore; )
        {
            FileResult<List<BlockRun>> step = await _parts.Store.RunAsync(transaction =>
                Unmap(transaction, use, block, endBlock)
            );
            await _parts.Unmapped.FreeAsync(step.Value ?? []);
            (error, hasMore) = (step.Error, step.Value?.Count == FileReclaimer.ExtentsAtOnce);
        }

        return error;
    }

    private async ValueTask<FileResult<long>> AllocateInTurnAsync(FileUse use, long offset, long end)
    {
        using BlockRangeLocks.Turn turn = _parts.Locks.Enter(use.File, offset, end, isExclusive: true);
        await turn.Ready;
        FileResult<long> next = offset / BlockBytes;
        do
        {
            long block = next.Value;
            next = await _parts.RunUncutAsync(
                use.File,
                transaction => Allocate(transaction, use, block, end),
                isStep: false
            );
        } while (next.IsOk && next.Value < FileExtent.BlocksFor(end));

        return next;
    }

    private async ValueTask<FileError> ZeroAsync(FileUse use, long offset, long end) =>
        offset == end
            ? FileError.None
            : (
                await _writes.WriteLockedAsync(
                    use,
                    offset,
                    Volume.Zeroes.Slice(0, (int)(end - offset)),
                    fillsHoles: false
                )
            ).Error;

    private FileResult<List<BlockRun>> Unmap(TreeTransaction transaction, FileUse use, long block, long endBlock)
    {
        if (
            _parts.Inodes.GetForTransfer(transaction, use, FileRights.Write, out Inode file)
            is not FileError.None
                and var error
        )
        {
            return error;
        }

        List<BlockRun> runs = _parts.Reclaimer.Unmap(transaction, ref file, block, endBlock);
        transaction.EnlargesTree = runs.Count > 0; // a hole in the middle of an extent makes two of it
        file = block == 0 && endBlock > 0 ? InodeTable.WithInline(transaction, file, []) : file;
        InodeTable.Put(transaction, file.ModifyAs(use.Caller, _parts.Store.Now));
        if (runs.Count < FileReclaimer.ExtentsAtOnce)
        {
            _parts.Receipts.Add(transaction, use.Caller, use.File);
        }

        return runs;
    }

    // Returns the block at which the next transaction goes on.
    private FileResult<long> Allocate(TreeTransaction transaction, FileUse use, long block, long end)
    {
        if (
            _parts.Inodes.GetForTransfer(transaction, use, FileRights.Write, out Inode file)
            is not FileError.None
                and var error
        )
        {
            return error;
        }

        long endBlock = FileExtent.BlocksFor(end);
        block = block == 0 && file.HasInlineData ? 1 : block;
        if (endBlock - block > file.Blocks + ShareTotals.Read(transaction).FreeBlocks)
        {
            return FileError.NoSpace;
        }

        for (int i = 0; i < FileReclaimer.ExtentsAtOnce && block < endBlock; i++)
        {
            FileExtent? next = _parts.Extents.Find(transaction, file.Number, block);
            if (next is { } found && found.Block <= block)
            {
                block = found.EndBlock;
                continue;
            }

            long first = block;
            BlockRun run = _parts.Placement.Take(
                transaction,
                file.Number,
                block,
                Math.Min(endBlock, next?.Block ?? endBlock)
            );
            if (run.IsEmpty)
            {
                return FileError.NoSpace;
            }

            transaction.Then += () => _parts.Placement.Forget(use.File, first);
            _parts.Extents.Put(transaction, file.Number, new FileExtent(block, run, ValidBytes: 0));
            (file, block) = (file with { Blocks = file.Blocks + run.Count }, block + run.Count);
        }

        file = file.ModifyAs(use.Caller, _parts.Store.Now);
        InodeTable.Put(transaction, file with { Size = Math.Max(file.Size, Math.Min(end, block * BlockBytes)) });
        if (block >= endBlock)
        {
            _parts.Receipts.Add(transaction, use.Caller, use.File);
        }

        return block;
    }
}
