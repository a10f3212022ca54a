using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>A crash may leave the journal's last batch whole, and its side writes not. No earlier batch can be so,
/// because a batch is written only when the one before it is durable.</summary>
internal sealed class SideWriteCheck(IBlockDevice device, Superblock super, BufferPool pool, JournalReplay replay)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <summary>Whether the disk has all side writes of a batch. An unreadable block counts as torn, as in the
    /// ring.</summary>
    public async Task<bool> AreWholeAsync(JournalBatch batch)
    {
        PageBuffer page = pool.Rent(BlockSize);
        try
        {
            foreach ((long unit, uint checksum) in replay.ListSideBlocks(batch))
            {
                var read = new AwaitableCompletion();
                device.Read(super.UnitOffset(unit), page.Slice(0, BlockSize), read);
                if (await read.Task != BlockSize || Crc32C.Compute(page.Span[..BlockSize]) != checksum)
                {
                    return false;
                }
            }

            return true;
        }
        finally
        {
            page.Release();
        }
    }
}
