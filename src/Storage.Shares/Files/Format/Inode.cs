using System.Buffers.Binary;

namespace Storage.Files;

/// <summary>The kinds of files. The numbers are stored, and are those of NFS.</summary>
public enum FileType : byte
{
    /// <summary>An ordinary file.</summary>
    Regular = 1,

    /// <summary>A directory.</summary>
    Directory = 2,

    /// <summary>A block device.</summary>
    BlockDevice = 3,

    /// <summary>A character device.</summary>
    CharacterDevice = 4,

    /// <summary>A symbolic link.</summary>
    SymbolicLink = 5,

    /// <summary>A socket.</summary>
    Socket = 6,

    /// <summary>A named pipe.</summary>
    Fifo = 7,
}

/// <summary>
/// A file's attributes. Times are nanoseconds since 1970 UTC.
/// <code>
/// 0 type u8, 1 flags u8 (1: is being cut, 2: has inline data), 2 mode u16, 4 links u32, 8 user u32, 12 group u32,
/// 16 size i64, 24 blocks i64, 32 accessed, 40 modified, 48 changed, 56 born (i64 each), 64 change u64,
/// 72 extended attributes u32, 76 parent, device or verifier u64 (by type), 84 next cookie u64
/// </code>
/// </summary>
/// <param name="Number">The file's number. Numbers are never used twice.</param>
/// <param name="Type">Its kind.</param>
public readonly record struct Inode(ulong Number, FileType Type)
{
    /// <summary>The number of the root directory.</summary>
    public const ulong RootNumber = 1;

    /// <summary>A number that no stored file has, for the directory that shows snapshots.</summary>
    public const ulong SnapshotsNumber = 2;

    internal const ulong FirstNumber = 16;
    internal const int SetUser = 0x800;
    internal const int SetGroup = 0x400;
    internal const int Sticky = 0x200;
    internal const int AllModeBits = 0xFFF;

    private const int GroupExecute = 0b000_001_000;
    private const int Bytes = 92;

    /// <summary>The rights, with the bits for set-user-id, set-group-id and sticky.</summary>
    public int Mode { get; init; }

    /// <summary>Its names. A directory has two, and one for each directory in it. 0 after its removal.</summary>
    public uint Links { get; init; }

    /// <summary>Its owner.</summary>
    public uint User { get; init; }

    /// <summary>Its group.</summary>
    public uint Group { get; init; }

    /// <summary>Bytes; for a directory, the number of its entries.</summary>
    public long Size { get; init; }

    /// <summary>The blocks that its extents take.</summary>
    public long Blocks { get; init; }

    /// <summary>The time of access. Only a caller sets it; reading does not.</summary>
    public long Accessed { get; init; }

    /// <summary>When its content was last changed.</summary>
    public long Modified { get; init; }

    /// <summary>When its content or its attributes were last changed.</summary>
    public long Changed { get; init; }

    /// <summary>When it was created.</summary>
    public long Born { get; init; }

    /// <summary>Rises with each change of content or attributes.</summary>
    public ulong Change { get; init; }

    /// <summary>The number of its extended attributes.</summary>
    public int AttributeCount { get; init; }

    /// <summary>The directory that holds this directory. The root is its own parent.</summary>
    public ulong Parent { get; init; }

    /// <summary>A device's major number in the upper 32 bits, and its minor number in the lower ones.</summary>
    public ulong Device { get; init; }

    /// <summary>What the exclusive creation of a regular file has named, so that its repetition succeeds.</summary>
    public ulong Verifier { get; init; }

    /// <summary>Whether it is a directory.</summary>
    public bool IsDirectory => Type == FileType.Directory;

    /// <summary>The bytes that it takes. Data that lies in the tree counts as a block, because programs take a file
    /// without blocks for one without data.</summary>
    public long UsedBytes => Math.Max(Blocks, HasInlineData ? 1 : 0) * FileLimits.BlockBytes;

    /// <summary>Its first block lies in the tree.</summary>
    internal bool HasInlineData { get; init; }

    /// <summary>That block does not follow this record, but belongs to <see cref="TreeKeys.Apart"/>.</summary>
    internal bool IsInlineApart { get; init; }

    /// <summary>It was made shorter, and may still have extents beyond its end. It must not grow until they are gone.
    /// </summary>
    internal bool IsBeingCut { get; init; }

    /// <summary>The cookie of a directory's next new entry.</summary>
    internal ulong NextCookie { get; init; }

    /// <summary>Why its data cannot be read or written.</summary>
    internal FileError UnlessRegular =>
        Type == FileType.Regular ? FileError.None
        : IsDirectory ? FileError.IsDirectory
        : FileError.Invalid;

    /// <summary>After a change of attributes.</summary>
    internal Inode Touch(long now) => this with { Changed = now, Change = Change + 1 };

    /// <summary>After a change of content.</summary>
    internal Inode Modify(long now) => Touch(now) with { Modified = now };

    /// <summary>After a caller has changed its data: a program that was changed does not keep its privileges.</summary>
    internal Inode ModifyAs(FileCaller caller, long now) => (caller.IsRoot ? this : WithoutPrivileges()).Modify(now);

    internal Inode WithoutPrivileges() =>
        this with
        {
            Mode = Mode & ~SetUser & ~((Mode & GroupExecute) == 0 ? 0 : SetGroup),
        };

    internal byte[] Encode()
    {
        var bytes = new byte[Bytes];
        Span<byte> to = bytes;
        (to[0], to[1]) = ((byte)Type, (byte)((IsBeingCut ? 1 : 0) | (HasInlineData ? 2 : 0) | (IsInlineApart ? 4 : 0)));
        BinaryPrimitives.WriteUInt16LittleEndian(to[2..], (ushort)Mode);
        BinaryPrimitives.WriteUInt32LittleEndian(to[4..], Links);
        BinaryPrimitives.WriteUInt32LittleEndian(to[8..], User);
        BinaryPrimitives.WriteUInt32LittleEndian(to[12..], Group);
        BinaryPrimitives.WriteInt64LittleEndian(to[16..], Size);
        BinaryPrimitives.WriteInt64LittleEndian(to[24..], Blocks);
        BinaryPrimitives.WriteInt64LittleEndian(to[32..], Accessed);
        BinaryPrimitives.WriteInt64LittleEndian(to[40..], Modified);
        BinaryPrimitives.WriteInt64LittleEndian(to[48..], Changed);
        BinaryPrimitives.WriteInt64LittleEndian(to[56..], Born);
        BinaryPrimitives.WriteUInt64LittleEndian(to[64..], Change);
        BinaryPrimitives.WriteInt32LittleEndian(to[72..], AttributeCount);
        BinaryPrimitives.WriteUInt64LittleEndian(to[76..], Parent | Device | Verifier);
        BinaryPrimitives.WriteUInt64LittleEndian(to[84..], NextCookie);
        return bytes;
    }

    /// <exception cref="ShareDamagedException">No file system writes such a record.</exception>
    internal static Inode Decode(ulong number, ReadOnlySpan<byte> from)
    {
        if (from.Length != Bytes || from[0] is < (byte)FileType.Regular or > (byte)FileType.Fifo || from[1] > 7)
        {
            throw Malformed(number);
        }

        var type = (FileType)from[0];
        ulong byType = BinaryPrimitives.ReadUInt64LittleEndian(from[76..]);
        var inode = new Inode(number, type)
        {
            IsBeingCut = (from[1] & 1) != 0,
            HasInlineData = (from[1] & 2) != 0,
            IsInlineApart = (from[1] & 6) == 6,
            Mode = BinaryPrimitives.ReadUInt16LittleEndian(from[2..]),
            Links = BinaryPrimitives.ReadUInt32LittleEndian(from[4..]),
            User = BinaryPrimitives.ReadUInt32LittleEndian(from[8..]),
            Group = BinaryPrimitives.ReadUInt32LittleEndian(from[12..]),
            Size = BinaryPrimitives.ReadInt64LittleEndian(from[16..]),
            Blocks = BinaryPrimitives.ReadInt64LittleEndian(from[24..]),
            Accessed = BinaryPrimitives.ReadInt64LittleEndian(from[32..]),
            Modified = BinaryPrimitives.ReadInt64LittleEndian(from[40..]),
            Changed = BinaryPrimitives.ReadInt64LittleEndian(from[48..]),
            Born = BinaryPrimitives.ReadInt64LittleEndian(from[56..]),
            Change = BinaryPrimitives.ReadUInt64LittleEndian(from[64..]),
            AttributeCount = BinaryPrimitives.ReadInt32LittleEndian(from[72..]),
            Parent = type == FileType.Directory ? byType : 0,
            Device = type is FileType.BlockDevice or FileType.CharacterDevice ? byType : 0,
            Verifier = type == FileType.Regular ? byType : 0,
            NextCookie = BinaryPrimitives.ReadUInt64LittleEndian(from[84..]),
        };
        return
            inode
                is {
                    Mode: <= AllModeBits,
                    Size: >= 0 and <= FileLimits.LargestFile,
                    Blocks: >= 0 and <= FileLimits.LargestFile / FileLimits.BlockBytes,
                    AttributeCount: >= 0 and <= FileLimits.MostAttributes,
                    NextCookie: < long.MaxValue,
                }
            ? inode
            : throw Malformed(number);
    }

    private static ShareDamagedException Malformed(ulong number) => new($"the record of file {number} is malformed");
}
