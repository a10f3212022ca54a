using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.ObjectStore.Disk;

/// <summary>Checks what a mount reads from the store's devices. All of it is in memory too, and so can be mended.
/// Loop only.</summary>
/// <param name="device">The data device.</param>
/// <param name="journalDevice">The journal's device, if it has one of its own.</param>
/// <param name="super">The superblock.</param>
/// <param name="journal">Knows what the ring should hold.</param>
/// <param name="checkpointer">Makes a damaged part of the ring needless.</param>
/// <param name="pool">Memory for what is read.</param>
/// <param name="health">Ends it all.</param>
internal sealed class DeviceScrub(
    IBlockDevice device,
    IBlockDevice? journalDevice,
    Superblock super,
    Journal journal,
    Checkpointer checkpointer,
    BufferPool pool,
    StoreHealth health
)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <summary>Checks superblocks, labels, mount stamps and the journal.</summary>
    /// <exception cref="OperationCanceledException">The store has stopped.</exception>
    public async Task RunAsync(FileFindings findings, Func<int, Task> turn)
    {
        await turn(0);
        byte[] block = new byte[BlockSize];
        super.Write(block);
        await CheckBlockAsync("the superblock's copy", device, Superblock.CopyOffset, block, findings);
        await CheckBlockAsync("the superblock", device, 0, block, findings);
        if (journalDevice is not null)
        {
            new JournalLabel(super.Store, super.JournalId!.Value).Write(block);
            await CheckBlockAsync("the copy of the journal's label", journalDevice, BlockSize, block, findings);
            await CheckBlockAsync("the journal's label", journalDevice, 0, block, findings);
            long stamp = MountStamps.Fill(block, super.JournalId.Value, journal.Epoch);
            await CheckBlockAsync("the journal device's mount stamp", journalDevice, stamp, block, findings);
            await CheckBlockAsync("the data device's mount stamp", device, stamp, block, findings);
        }

        await CheckJournalAsync(findings, turn);
    }

    private async Task CheckBlockAsync(string what, IBlockDevice on, long offset, byte[] right, FileFindings findings)
    {
        if (await FindDamageAsync(on, offset, BlockSize, IsRight) is not { } damage)
        {
            return;
        }

        PageBuffer page = pool.Rent(BlockSize);
        right.CopyTo(page.Span);
        var io = new AwaitableCompletion();
        on.Write(offset, page.Slice(0, BlockSize), durable: true, io);
        page.Release();
        bool isMended = await io.Task == BlockSize && await FindDamageAsync(on, offset, BlockSize, IsRight) is null;
        (isMended ? findings.Mended : findings.Damaged).Add($"{what}: {damage}");

        bool IsRight(Span<byte> found) => found.SequenceEqual(right);
    }

    private async Task CheckJournalAsync(FileFindings findings, Func<int, Task> turn)
    {
        (long Position, string Damage)? last = null;
        foreach ((long position, int bytes, ulong sequence) in journal.ListConfirmed())
        {
            if (position < journal.Tail)
            {
                continue;
            }

            await turn(bytes);
            string? damage = await FindDamageAsync(
                journalDevice ?? device,
                super.RingOffset + (position % super.RingLength),
                bytes,
                found => JournalFormat.IsWhole(found, super.Store, sequence)
            );

            // What the tail has passed meanwhile may have been written over.
            last = damage is not null && position >= journal.Tail ? (position, damage) : last;
        }

        // The first checkpoint may be one that has begun before the damaged batch.
        for (int round = 0; round < 2 && last?.Position >= journal.Tail && !checkpointer.LacksRoom; round++)
        {
            await checkpointer.RunAsync();
            health.ThrowIfStopped();
        }

        if (last is var (at, text))
        {
            (at < journal.Tail ? findings.Mended : findings.Damaged).Add($"the journal: {text}");
        }
    }

    private async Task<string?> FindDamageAsync(IBlockDevice on, long offset, int bytes, Func<Span<byte>, bool> isRight)
    {
        health.ThrowIfStopped();
        PageBuffer page = pool.Rent(bytes);
        try
        {
            var io = new AwaitableCompletion();
            on.Read(offset, page.Slice(0, bytes), io);
            int result = await io.Task;
            health.ThrowIfStopped();
            return result != bytes ? DeviceResult.Failure($"read at byte {offset}", bytes, result).Message
                : isRight(page.Span[..bytes]) ? null
                : $"wrong content at byte {offset}";
        }
        finally
        {
            page.Release();
        }
    }
}
