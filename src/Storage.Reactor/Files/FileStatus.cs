using System.Runtime.InteropServices;

namespace Storage.Reactor.Files;

/// <summary>What .NET does not tell of a file.</summary>
/// <param name="User">Its owner's number.</param>
/// <param name="Group">Its group's number.</param>
/// <param name="BlockDevice">MAJOR:MINOR of a block device; null of other files.</param>
public sealed partial record FileStatus(uint User, uint Group, string? BlockDevice)
{
    /// <summary>MAJOR:MINOR of the file system that holds it.</summary>
    public string FileSystemDevice { get; private init; } = "";

    /// <summary>Looks at a file.</summary>
    /// <param name="path">Links are followed.</param>
    /// <returns>Null if there is none that this user may see.</returns>
    public static FileStatus? Of(string path) => Of(path, 0);

    /// <summary>As <see cref="Of(string)"/>, from what the kernel has cached. So it does not wait for the server of an
    /// open file on NFS or FUSE.</summary>
    public static FileStatus? CachedOf(string path) => Of(path, 0x4000); // AT_STATX_DONT_SYNC

    private static FileStatus? Of(string path, int flags)
    {
        const int WorkingFolder = -100,
            TypeAndOwner = 0x19,
            TypeBits = 0xF000,
            Block = 0x6000;
        Span<uint> status = stackalloc uint[64]; // struct statx, which is the same on all processors
        return Status(WorkingFolder, path, flags, TypeAndOwner, status) < 0
            ? null
            : new FileStatus(
                status[5],
                status[6],
                (status[7] & TypeBits) == Block ? $"{status[32]}:{status[33]}" : null
            )
            {
                FileSystemDevice = $"{status[34]}:{status[35]}",
            };
    }

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(int folder, string path, int flags, int mask, Span<uint> status);
}
