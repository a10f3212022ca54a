using System.Buffers.Binary;
using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Proves that the data device, a separate journal device and the database were last used together. An older copy of
/// one of them has the right ids, and the store would come up without writes that it had acknowledged.
/// </summary>
/// <remarks>
/// Each mount writes its epoch to the journal device, then to the data device, and then, with its first checkpoint, to
/// the database. Wherever a crash stops that, journal ≥ data ≥ database ≥ journal − 1 holds. A stamp is <c>0 journal
/// id(16) 16 epoch(8) 24 CRC-32C(4)</c>. Even epochs go to the third block of a device and odd ones to the fourth, so
/// that a torn write leaves the stamp before it.
/// </remarks>
internal sealed class MountStamps(IBlockDevice data, IBlockDevice journal, Guid journalId, BufferPool pool)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const long Offset = 2 * BlockSize;
    private const int ChecksumAt = 24;
    private ulong _journalEpoch;
    private ulong _dataEpoch;

    /// <summary>Fills one block with a stamp.</summary>
    /// <returns>Where the block belongs on a device.</returns>
    public static long Fill(Span<byte> block, Guid journal, ulong epoch)
    {
        block[..BlockSize].Clear();
        journal.TryWriteBytes(block);
        BinaryPrimitives.WriteUInt64LittleEndian(block[16..], epoch);
        BinaryPrimitives.WriteUInt32LittleEndian(block[ChecksumAt..], Crc32C.Compute(block[..ChecksumAt]));
        return Offset + ((long)(epoch % 2) * BlockSize);
    }

    /// <summary>Compares the stamps of both devices with the database's epoch. Changes nothing.</summary>
    /// <exception cref="MalformedDataException">One of the three is older than the others.</exception>
    /// <exception cref="IOException">A device refuses.</exception>
    public async Task CheckAsync(ulong databaseEpoch)
    {
        _journalEpoch = await ReadAsync(journal);
        _dataEpoch = await ReadAsync(data);
        string? stale =
            _journalEpoch < Math.Max(_dataEpoch, databaseEpoch) ? "journal device"
            : _dataEpoch < databaseEpoch || _dataEpoch + 1 < _journalEpoch ? "data device"
            : databaseEpoch + 1 < _journalEpoch ? "database"
            : null;
        if (stale is not null)
        {
            throw new MalformedDataException(
                $"the {stale} is stale: it is an older copy that has missed writes (the journal device was last used "
                    + $"at start {_journalEpoch} of this store, the data device at start {_dataEpoch}, the database "
                    + $"at start {databaseEpoch}). The store is left as it is. Put the current {stale} back, or make "
                    + "the OSD anew and let it be filled from the other copies."
            );
        }
    }

    /// <summary>Stamps both devices with the epoch that begins, unless a mount that crashed has done so.</summary>
    /// <exception cref="IOException">A device refuses.</exception>
    public async Task AdvanceAsync(ulong epoch)
    {
        if (_journalEpoch < epoch)
        {
            await WriteAsync(journal, epoch);
        }

        if (_dataEpoch < epoch)
        {
            await WriteAsync(data, epoch);
        }
    }

    private async Task<ulong> ReadAsync(IBlockDevice device)
    {
        PageBuffer page = pool.Rent(2 * BlockSize);
        try
        {
            var io = new AwaitableCompletion();
            device.Read(Offset, page.Slice(0, 2 * BlockSize), io);
            DeviceResult.Check(await io.Task, 2 * BlockSize, "read of the mount stamps");
            return Math.Max(EpochOf(page.Span), EpochOf(page.Span[BlockSize..]));
        }
        finally
        {
            page.Release();
        }
    }

    // What an earlier store left on the device has another journal id, and counts as never mounted.
    private ulong EpochOf(ReadOnlySpan<byte> stamp) =>
        new Guid(stamp[..16]) == journalId
        && BinaryPrimitives.ReadUInt32LittleEndian(stamp[ChecksumAt..]) == Crc32C.Compute(stamp[..ChecksumAt])
            ? BinaryPrimitives.ReadUInt64LittleEndian(stamp[16..])
            : 0;

    private async Task WriteAsync(IBlockDevice device, ulong epoch)
    {
        PageBuffer page = pool.Rent(BlockSize);
        try
        {
            long offset = Fill(page.Span, journalId, epoch);
            var io = new AwaitableCompletion();
            device.Write(offset, page.Slice(0, BlockSize), durable: true, io);
            DeviceResult.Check(await io.Task, BlockSize, "write of the mount stamp");
        }
        finally
        {
            page.Release();
        }
    }
}
