using Storage.ObjectStore.Device;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>A store's directory while nobody has it open: made, taken back, given more space. Blocking.</summary>
internal static class StoreFolder
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int BytesAtOnce = 4 << 20;
    private const long SmallestRing = 4L << 20;
    private const long LargestRing = 512L << 20;

    /// <inheritdoc cref="DiskObjectStore.Format"/>
    public static void Format(string directory, long sizeBytes, Guid store, DiskStoreOptions? options = null)
    {
        options ??= new DiskStoreOptions();
        Directory.CreateDirectory(directory);
        string database = Path.Combine(directory, DiskObjectStore.DatabaseName);
        if (Directory.Exists(database) && !options.Overwrite)
        {
            throw new DiskNotEmptyException(
                $"{directory} holds a store already ({database} exists), which would be lost"
            );
        }

        using var block = new FormatTarget(Path.Combine(directory, DiskObjectStore.BlockFileName));
        FormatTarget? journal = null;
        PageBuffer page = options.Pool.Rent(BytesAtOnce);
        bool isBegun = false;
        try
        {
            journal = options.SeparateJournal
                ? new FormatTarget(Path.Combine(directory, DiskObjectStore.JournalFileName))
                : null;
            if (!options.Overwrite)
            {
                block.RequireEmpty(page);
                journal?.RequireEmpty(page);
            }

            block.RequireLength(sizeBytes);
            journal?.RequireLength(Superblock.HeadBytes + SmallestRing);
            long length = (sizeBytes == 0 ? block.File.Length : sizeBytes) / BlockSize * BlockSize;
            long ring = RingLength(length, journal?.File, options);
            isBegun = true;
            RemoveDatabase(database);
            block.Lengthen(sizeBytes);
            Superblock super = Superblock.Plan(store, length, ring, journal is null ? null : Guid.NewGuid());
            journal?.Lengthen(super.RingOffset + super.RingLength);
            ZeroRing((journal ?? block).File, page, super);
            WriteFirstState(database, store, options);
            if (journal is not null)
            {
                new JournalLabel(store, super.JournalId!.Value).Write(page.Span);
                WriteTwice(journal.File, page, "write of the journal's label");
            }

            WriteSuperblock(block.File, page, super);
        }
        catch
        {
            // A next try must not take the beginnings for a store, nor the disk be full of them.
            if (isBegun)
            {
                RemoveDatabase(database);
            }

            block.RemoveIfNew();
            journal?.RemoveIfNew();
            throw;
        }
        finally
        {
            page.Release();
            journal?.Dispose();
        }
    }

    /// <inheritdoc cref="DiskObjectStore.Unformat"/>
    public static void Unformat(string directory)
    {
        Erase(Path.Combine(directory, DiskObjectStore.BlockFileName));
        string journal = Path.Combine(directory, DiskObjectStore.JournalFileName);
        if (File.Exists(journal))
        {
            Erase(journal);
        }

        RemoveDatabase(Path.Combine(directory, DiskObjectStore.DatabaseName));
    }

    private static long RingLength(long storeLength, BlockFile? journal, DiskStoreOptions options)
    {
        long wanted =
            options.JournalBytes != 0 ? options.JournalBytes : Math.Clamp(storeLength / 8, SmallestRing, LargestRing);
        long room = journal is { IsDevice: true } ? journal.Length - Superblock.HeadBytes : long.MaxValue;
        return Math.Min(wanted, room) / BlockSize * BlockSize;
    }

    private static void ZeroRing(BlockFile file, PageBuffer page, Superblock super)
    {
        page.Span.Clear();
        for (long at = 0; at < super.RingLength; at += BytesAtOnce)
        {
            int part = (int)Math.Min(BytesAtOnce, super.RingLength - at);
            DeviceResult.Check(
                file.Write(super.RingOffset + at, page.Slice(0, part), durable: false),
                part,
                "journal zeroing"
            );
        }

        DeviceResult.Check(file.Flush(), 0, "flush");
    }

    /// <summary>Deletes a file, or clears the superblock or label of what a link leads to.</summary>
    private static void Erase(string path)
    {
        if (new FileInfo(path).LinkTarget is null)
        {
            File.Delete(path);
            return;
        }

        using BlockFile file = BlockFile.Open(path);
        PageBuffer page = BufferPool.Shared.Rent(2 * BlockSize);
        page.Span[..(2 * BlockSize)].Clear();
        int written = file.Write(0, page.Slice(0, 2 * BlockSize), durable: true);
        page.Release();
        DeviceResult.Check(written, 2 * BlockSize, "superblock write");
    }

    private static void RemoveDatabase(string database)
    {
        if (Directory.Exists(database))
        {
            Directory.Delete(database, recursive: true);
        }
    }

    /// <inheritdoc cref="DiskObjectStore.Grow"/>
    public static (long Before, long After) Grow(string directory, long sizeBytes)
    {
        using BlockFile file = BlockFile.Open(Path.Combine(directory, DiskObjectStore.BlockFileName));
        PageBuffer page = BufferPool.Shared.Rent(2 * BlockSize);
        try
        {
            DeviceResult.Check(file.Read(0, page.Slice(0, 2 * BlockSize)), 2 * BlockSize, "superblock read");
            Superblock old = Superblock.ReadEither(page.Span, file.Length);
            long length = (sizeBytes == 0 ? file.Length : sizeBytes) / BlockSize * BlockSize;
            Superblock grown = old.Grow(length);
            if (file.Length < length)
            {
                file.Allocate(length);
            }

            WriteSuperblock(file, page, grown);
            return (old.DataUnits * BlockSize, grown.DataUnits * BlockSize);
        }
        finally
        {
            page.Release();
        }
    }

    /// <inheritdoc cref="DiskObjectStore.MoveJournal"/>
    public static void MoveJournal(string directory)
    {
        using BlockFile block = BlockFile.Open(Path.Combine(directory, DiskObjectStore.BlockFileName));
        PageBuffer page = BufferPool.Shared.Rent(BytesAtOnce);
        try
        {
            DeviceResult.Check(block.Read(0, page.Slice(0, 2 * BlockSize)), 2 * BlockSize, "superblock read");
            Superblock super = Superblock.ReadEither(page.Span, block.Length);
            if (super.JournalId is not null)
            {
                return;
            }

            ulong epoch = ReadState(Path.Combine(directory, DiskObjectStore.DatabaseName)).Epoch;
            using var journal = new FormatTarget(Path.Combine(directory, DiskObjectStore.JournalFileName));
            journal.RequireEmpty(page, exceptJournalOf: super.Store);
            journal.RequireLength(super.RingOffset + super.RingLength);
            journal.Lengthen(super.RingOffset + super.RingLength);
            var id = Guid.NewGuid();
            new JournalLabel(super.Store, id).Write(page.Span);
            WriteTwice(journal.File, page, "write of the journal's label");
            CopyRing(block, journal.File, page, super);
            long stamp = MountStamps.Fill(page.Span, id, epoch);
            foreach (BlockFile file in (BlockFile[])[journal.File, block])
            {
                DeviceResult.Check(file.Write(stamp, page.Slice(0, BlockSize), durable: true), BlockSize, "stamp");
            }

            // Until this write, the store uses its old ring and does not look at the new one.
            WriteSuperblock(block, page, super with { JournalId = id });
        }
        finally
        {
            page.Release();
        }
    }

    private static StoreState ReadState(string database)
    {
        using var db = new MetadataDatabase(database, create: false, new DiskStoreOptions().DatabaseCacheBytes);
        return StoreState.Read(
            db.Get(MetadataKeys.State) ?? throw new MalformedDataException("the metadata database holds no store state")
        );
    }

    private static void CopyRing(BlockFile from, BlockFile to, PageBuffer page, Superblock super)
    {
        for (long at = 0; at < super.RingLength; at += BytesAtOnce)
        {
            BufferSegment part = page.Slice(0, (int)Math.Min(BytesAtOnce, super.RingLength - at));
            DeviceResult.Check(from.Read(super.RingOffset + at, part), part.Length, "journal read");
            DeviceResult.Check(to.Write(super.RingOffset + at, part, durable: false), part.Length, "journal write");
        }

        DeviceResult.Check(to.Flush(), 0, "flush");
    }

    private static void WriteSuperblock(BlockFile file, PageBuffer page, Superblock super)
    {
        super.Write(page.Span[..BlockSize]);
        WriteTwice(file, page, "superblock write");
    }

    /// <summary>Writes the first block of a page to the first two blocks of a device, the copy first.</summary>
    private static void WriteTwice(BlockFile file, PageBuffer page, string what)
    {
        DeviceResult.Check(file.Write(Superblock.CopyOffset, page.Slice(0, BlockSize), durable: true), BlockSize, what);
        DeviceResult.Check(file.Write(0, page.Slice(0, BlockSize), durable: true), BlockSize, what);
    }

    /// <summary>Creates the database of a new store.</summary>
    public static void WriteFirstState(string database, Guid store, DiskStoreOptions options)
    {
        using var db = new MetadataDatabase(database, create: true, options.DatabaseCacheBytes);
        using var batch = new MetadataBatch();
        var writer = new WireWriter();
        new StoreState(store, 0, 0, 0, 1, 0, 1).Write(writer);
        batch.Put(MetadataKeys.State, writer.WrittenSpan);
        db.WriteAndFlush(batch);
    }
}
