using System.Buffers.Binary;
using Storage.Coding;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// First block of a store, and a copy in the second; written by mkfs and when the store grows, the copy first: <c>0
/// magic(8) 8 version(1) 9 zero(3) 12 block size(4) 16 store id(16) 32 length(8) 40 ring offset(8) 48 ring length(8) 56
/// data offset(8) 64 data units(4) 68 parts 4092 CRC-32C(4)</c>. See <see cref="SuperblockPart"/>; the version is 2,
/// and 3 where a part is required. Units that 4 bytes cannot count stand in the part <see cref="WideUnits"/>. With
/// the part <see cref="JournalElsewhere"/>, the ring's offset and length are those on the journal device.
/// </summary>
internal sealed record Superblock(
    Guid Store,
    long Length,
    long RingOffset,
    long RingLength,
    long DataOffset,
    long DataUnits
)
{
    private const ulong Magic = 0x31304B4C42525453; // "STRBLK01"
    private const byte WithRequiredParts = 3;
    private const byte Version = 2;
    private const int PartsAt = 68;
    private const int ChecksumAt = StoreLimits.BlockSize - sizeof(uint);

    /// <summary>The part of a disk whose last units 32 bits cannot name: their number(8).</summary>
    private const string WideUnits = "disk above 16 TiB";

    /// <summary>The part of a store whose journal has a device of its own: the <see cref="JournalId"/>(16).</summary>
    private const string JournalElsewhere = "journal on another device";

    /// <summary>Bytes at the start of a device that hold neither journal nor data.</summary>
    public const long HeadBytes = 1 << 20;

    /// <summary>The id in the <see cref="JournalLabel"/> of the device with the ring; null if the ring lies on this
    /// device.</summary>
    public Guid? JournalId { get; init; }

    /// <summary>What later builds added and this one does not know, but keeps when the store grows.</summary>
    public IReadOnlyList<SuperblockPart> UnknownParts { get; init; } = [];

    /// <summary>Where the copy lies.</summary>
    public const long CopyOffset = StoreLimits.BlockSize;

    /// <summary>Where a unit of the data region begins on the device; units are numbered from 1.</summary>
    public long UnitOffset(long unit) => DataOffset + (unit - 1) * StoreLimits.BlockSize;

    public static Superblock Plan(Guid store, long length, long ringLength, Guid? journalId = null)
    {
        long dataOffset = journalId is null ? HeadBytes + ringLength : HeadBytes;
        long units = (length - dataOffset) / StoreLimits.BlockSize;
        if (units is < 256 or > SpaceMap.MostUnits)
        {
            throw new ArgumentException(
                $"{length} bytes with a journal of {ringLength} bytes leave {units} units of 4 KiB for data"
            );
        }

        return new Superblock(store, length, HeadBytes, ringLength, dataOffset, units) { JournalId = journalId };
    }

    /// <summary>The same store on a longer device.</summary>
    /// <exception cref="ArgumentException">It would not get longer.</exception>
    public Superblock Grow(long length)
    {
        long units = (length - DataOffset) / StoreLimits.BlockSize;
        if (units <= DataUnits || units > SpaceMap.MostUnits)
        {
            throw new ArgumentException($"the store has {Length} bytes; {length} bytes do not make it grow");
        }

        return this with
        {
            Length = length,
            DataUnits = units,
        };
    }

    public void Write(Span<byte> block)
    {
        block.Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(block, Magic);
        // The first releases stop short of the last numbers.
        bool isWide = DataUnits > uint.MaxValue - 64L;
        List<SuperblockPart> parts = [.. UnknownParts];
        if (isWide)
        {
            byte[] units = new byte[sizeof(long)];
            BinaryPrimitives.WriteInt64LittleEndian(units, DataUnits);
            parts.Insert(0, new SuperblockPart(WideUnits, IsRequired: true, units));
        }

        if (JournalId is { } journal)
        {
            parts.Insert(0, new SuperblockPart(JournalElsewhere, IsRequired: true, journal.ToByteArray()));
        }

        block[8] = parts.Exists(static part => part.IsRequired) ? WithRequiredParts : Version;
        BinaryPrimitives.WriteInt32LittleEndian(block[12..], StoreLimits.BlockSize);
        Store.TryWriteBytes(block[16..]);
        BinaryPrimitives.WriteInt64LittleEndian(block[32..], Length);
        BinaryPrimitives.WriteInt64LittleEndian(block[40..], RingOffset);
        BinaryPrimitives.WriteInt64LittleEndian(block[48..], RingLength);
        BinaryPrimitives.WriteInt64LittleEndian(block[56..], DataOffset);
        BinaryPrimitives.WriteUInt32LittleEndian(block[64..], isWide ? 0 : (uint)DataUnits);
        SuperblockPart.Write(parts, block[PartsAt..ChecksumAt]);
        BinaryPrimitives.WriteUInt32LittleEndian(block[ChecksumAt..], Crc32C.Compute(block[..ChecksumAt]));
    }

    public static bool HasMagic(ReadOnlySpan<byte> block) => BinaryPrimitives.ReadUInt64LittleEndian(block) == Magic;

    /// <summary>Reads the first of two blocks, or the copy if a crash tore the first while the store grew.</summary>
    /// <exception cref="MalformedDataException">Foreign, damaged or newer.</exception>
    public static Superblock ReadEither(ReadOnlySpan<byte> blocks, long deviceLength)
    {
        ReadOnlySpan<byte> copy = blocks.Slice((int)CopyOffset, StoreLimits.BlockSize);
        bool torn = HasMagic(blocks) && IsKnown(blocks[8]) && !HasChecksum(blocks[..StoreLimits.BlockSize]);
        return Read(torn && HasMagic(copy) && HasChecksum(copy) ? copy : blocks[..StoreLimits.BlockSize], deviceLength);
    }

    private static bool HasChecksum(ReadOnlySpan<byte> block) =>
        BinaryPrimitives.ReadUInt32LittleEndian(block[ChecksumAt..]) == Crc32C.Compute(block[..ChecksumAt]);

    private static bool IsKnown(byte version) => version is Version or WithRequiredParts;

    /// <summary>Reads and checks; refuses what this build does not know.</summary>
    /// <exception cref="MalformedDataException">Foreign, damaged or newer.</exception>
    public static Superblock Read(ReadOnlySpan<byte> block, long deviceLength)
    {
        if (!HasMagic(block))
        {
            throw new MalformedDataException("the block file is not a store: its superblock has another magic number");
        }

        if (!IsKnown(block[8]))
        {
            throw new MalformedDataException(
                $"the store has format version {block[8]}; this build knows {Version} and {WithRequiredParts}"
            );
        }

        if (!HasChecksum(block))
        {
            throw new MalformedDataException("the superblock's checksum does not match");
        }

        List<SuperblockPart> parts = SuperblockPart.Read(block[PartsAt..ChecksumAt]);
        SuperblockPart? wide = TakePart(parts, WideUnits, sizeof(long));
        SuperblockPart? journal = TakePart(parts, JournalElsewhere, 16);
        var result = new Superblock(
            new Guid(block.Slice(16, 16)),
            BinaryPrimitives.ReadInt64LittleEndian(block[32..]),
            BinaryPrimitives.ReadInt64LittleEndian(block[40..]),
            BinaryPrimitives.ReadInt64LittleEndian(block[48..]),
            BinaryPrimitives.ReadInt64LittleEndian(block[56..]),
            wide is null
                ? BinaryPrimitives.ReadUInt32LittleEndian(block[64..])
                : BinaryPrimitives.ReadInt64LittleEndian(wide.Value.Span)
        )
        {
            UnknownParts = parts,
            JournalId = journal is null ? null : new Guid(journal.Value.Span),
        };
        if (parts.Find(static part => part.IsRequired) is { } unknown)
        {
            throw new MalformedDataException($"the store needs '{unknown.Name}', which this build does not know");
        }

        if (result.Length > deviceLength)
        {
            throw new MalformedDataException(
                $"the store was made with {result.Length} bytes, the device has {deviceLength}"
            );
        }

        return result;
    }

    /// <summary>Removes a part that this build knows from the list; null if it is not there.</summary>
    private static SuperblockPart? TakePart(List<SuperblockPart> parts, string name, int length)
    {
        SuperblockPart? found = parts.Find(part => part.Name == name);
        parts.RemoveAll(part => part.Name == name);
        return found is null || found.Value.Length == length
            ? found
            : throw new MalformedDataException($"the superblock's part '{name}' has {found.Value.Length} bytes");
    }
}
