using Storage.ObjectStore.Device;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>A mount: the database says how things were at the last checkpoint, the journal what came after.</summary>
/// <param name="device">The block file or device.</param>
/// <param name="journalDevice">The device with the ring: the same one, unless the superblock names another.</param>
/// <param name="super">The superblock.</param>
/// <param name="database">The metadata database.</param>
/// <param name="pool">Memory for what the ring holds.</param>
/// <param name="found">Keeps that while the mount lasts.</param>
/// <param name="loader">Reads the database.</param>
/// <param name="replay">Applies the journal.</param>
/// <param name="journal">Goes on behind what the ring holds.</param>
/// <param name="numbers">Go on behind the last checkpoint's.</param>
internal sealed class StoreMount(
    IBlockDevice device,
    IBlockDevice journalDevice,
    Superblock super,
    MetadataDatabase database,
    BufferPool pool,
    MountedJournal found,
    MetadataLoader loader,
    JournalReplay replay,
    Journal journal,
    StoreNumbers numbers
)
{
    /// <summary>Reads the superblock of a device.</summary>
    /// <exception cref="MalformedDataException">Not a store, of another version, or damaged.</exception>
    /// <exception cref="IOException">The disk refuses.</exception>
    public static async Task<Superblock> ReadSuperblockAsync(IBlockDevice device, BufferPool pool)
    {
        const int Length = 2 * StoreLimits.BlockSize;
        PageBuffer page = pool.Rent(Length);
        try
        {
            var io = new AwaitableCompletion();
            device.Read(0, page.Slice(0, Length), io);
            DeviceResult.Check(await io.Task, Length, "superblock read");
            return Superblock.ReadEither(page.Span, device.Length);
        }
        finally
        {
            page.Release();
        }
    }

    /// <summary>Brings an empty store to where it was. A checkpoint has to follow.</summary>
    /// <returns>Whether the disk has damaged confirmed writes in the journal; completes on the loop.</returns>
    /// <exception cref="MalformedDataException">Damaged, or of another store.</exception>
    /// <exception cref="IOException">The disk refuses.</exception>
    public async Task<bool> RunAsync()
    {
        byte[] value = database.Get(MetadataKeys.State)
            ?? throw new MalformedDataException("the metadata database holds no store state");
        StoreState state = StoreState.Read(value);
        if (state.Store != super.Store)
        {
            throw new MalformedDataException(
                $"the block file belongs to store {super.Store}, the database to {state.Store}"
            );
        }

        // What a killed process left in the device's cache must be durable before anything is built on having read it.
        await FlushAsync(device);
        MountStamps? stamps = super.JournalId is { } id ? new MountStamps(device, journalDevice, id, pool) : null;
        if (stamps is not null)
        {
            await FlushAsync(journalDevice);
            await stamps.CheckAsync(state.Epoch);
        }

        numbers.Resume(state.LastNumber);
        List<JournalBatch> batches = found.Begin();
        using var ring = new RingWindow(journalDevice, super, pool);
        var sideWrites = new SideWriteCheck(device, super, pool, replay);
        JournalDamage damage = await new JournalReader(ring, super, pool, state, sideWrites).ReadAsync(batches);
        if (stamps is not null)
        {
            await stamps.AdvanceAsync(state.Epoch + 1);
        }

        journal.Resume(in state, batches);
        loader.Load();
        replay.Replay(batches, state.LastTransaction);
        found.End();
        ulong mount = state.Epoch + 1;
        if (found.HasMissedBytes && damage.RottenAt != mount)
        {
            // The ring ends before a batch that the checkpoint knows, so nobody can say what followed that batch.
            damage = damage with { TornAt = mount, RottenAt = mount };
        }

        journal.BeginEpoch(mount, damage);
        return damage.RottenAt == mount;
    }

    private static async Task FlushAsync(IBlockDevice target)
    {
        var flush = new AwaitableCompletion();
        target.Flush(flush);
        DeviceResult.Check(await flush.Task, 0, "flush");
    }
}
