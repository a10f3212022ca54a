using System.Runtime.InteropServices;

namespace Storage.MappedVolumes.Fuse;

/// <summary>The messages that describe a file system in which every name leads to the same regular file. Offsets are
/// those of the structures in linux/fuse.h. Nothing here has state, so any server can go on where another one ended.
/// </summary>
internal static class FuseAnswers
{
    private const ulong Root = 1,
        File = 2;
    private const int PageBytes = 4096;
    private const ushort Depth = 128;
    private const ulong ValidSeconds = uint.MaxValue;

    /// <summary>struct fuse_init_out.</summary>
    public static byte[] Init()
    {
        const uint BigWrites = 1 << 5, // FUSE_BIG_WRITES
            AsynchronousDirectIo = 1 << 15, // FUSE_ASYNC_DIO
            MaxPages = 1 << 22; // FUSE_MAX_PAGES
        byte[] answer = new byte[64];
        Put(answer, 0, 7); // major
        Put(answer, 4, 31); // minor
        Put(answer, 12, BigWrites | AsynchronousDirectIo | MaxPages);
        Put(answer, 16, Depth); // max_background
        Put(answer, 18, Depth); // congestion_threshold
        Put(answer, 20, FuseCall.LongestTransfer); // max_write
        Put(answer, 28, (ushort)(FuseCall.LongestTransfer / Environment.SystemPageSize)); // max_pages
        return answer;
    }

    /// <summary>struct fuse_entry_out.</summary>
    public static byte[] Entry(long size)
    {
        byte[] answer = new byte[128];
        Put(answer, 0, File);
        Put(answer, 16, ValidSeconds); // entry_valid
        Put(answer, 24, ValidSeconds); // attr_valid
        PutAttributes(answer.AsSpan(40), File, size);
        return answer;
    }

    /// <summary>struct fuse_attr_out.</summary>
    public static byte[] Attributes(ulong node, long size)
    {
        byte[] answer = new byte[104];
        Put(answer, 0, ValidSeconds);
        PutAttributes(answer.AsSpan(16), node, size);
        return answer;
    }

    /// <summary>struct fuse_open_out. The file has no page cache, however it is opened.</summary>
    public static byte[] Open()
    {
        const uint DirectIo = 1, // FOPEN_DIRECT_IO
            NoFlush = 1 << 5; // FOPEN_NOFLUSH
        byte[] answer = new byte[16];
        Put(answer, 8, DirectIo | NoFlush);
        return answer;
    }

    /// <summary>struct fuse_write_out.</summary>
    public static void Written(IFuseChannel channel, ulong id, long length) =>
        channel.Send(id, 0, MemoryMarshal.AsBytes([(uint)length, 0u]));

    /// <summary>struct fuse_statfs_out. The loop device takes the block size for the granularity of discards.</summary>
    public static byte[] FileSystemStatus()
    {
        byte[] answer = new byte[80];
        Put(answer, 40, PageBytes); // bsize
        Put(answer, 44, 255); // namelen
        Put(answer, 48, PageBytes); // frsize
        return answer;
    }

    /// <summary>Tells the kernel the file's new size, in bytes.</summary>
    public static void NotifySize(IFuseChannel channel, long size)
    {
        const int InvalidateInode = 2, // FUSE_NOTIFY_INVAL_INODE
            Store = 4; // FUSE_NOTIFY_STORE

        // The kernel ignores the size in an answer if a write has ended meanwhile, so a busy file might never grow that
        // way. Storing no bytes at the new end always extends the file.
        channel.Send(0, Store, MemoryMarshal.AsBytes([(long)File, size, 0L]));
        channel.Send(0, InvalidateInode, MemoryMarshal.AsBytes([(long)File, -1L, 0L]));
    }

    // struct fuse_attr
    private static void PutAttributes(Span<byte> attributes, ulong node, long size)
    {
        const uint Folder = 0x4000 | 0b111_000_000,
            Regular = 0x8000 | 0b110_000_000;
        Put(attributes, 0, node);
        Put(attributes, 8, node == Root ? 0 : size);
        Put(attributes, 60, node == Root ? Folder : Regular);
        Put(attributes, 64, 1); // nlink
        Put(attributes, 80, PageBytes); // blksize
    }

    private static void Put<T>(Span<byte> bytes, int offset, T value)
        where T : struct => MemoryMarshal.Write(bytes[offset..], in value);
}
