using System.Runtime.InteropServices;
using Storage.Reactor;

namespace Storage.MappedVolumes.Fuse;

/// <summary>The requests of linux/fuse.h that a file system of one file has to tell apart.</summary>
internal enum FuseOperation : uint
{
    /// <summary>No number of the kernel: the message is too short for its operation, or a range overflows.</summary>
    Malformed = 0,
    Lookup = 1, // FUSE_LOOKUP
    Forget = 2, // FUSE_FORGET
    GetAttributes = 3, // FUSE_GETATTR
    Open = 14, // FUSE_OPEN
    Read = 15, // FUSE_READ
    Write = 16, // FUSE_WRITE
    FileSystemStatus = 17, // FUSE_STATFS
    Release = 18, // FUSE_RELEASE
    Sync = 20, // FUSE_FSYNC
    Init = 26, // FUSE_INIT
    Interrupt = 36, // FUSE_INTERRUPT
    BatchForget = 42, // FUSE_BATCH_FORGET
    Allocate = 43, // FUSE_FALLOCATE
}

/// <summary>One request of the kernel.</summary>
/// <param name="Operation">What it asks for.</param>
/// <param name="Id">Its answer repeats this number.</param>
/// <param name="Node">The inode that it is about.</param>
internal readonly record struct FuseCall(FuseOperation Operation, ulong Id, ulong Node)
{
    /// <summary>Bytes of the longest read or write.</summary>
    public const int LongestTransfer = 1 << 20;

    /// <summary>Bytes of the longest message.</summary>
    public const int LongestMessage = HeaderBytes + TransferBytes + LongestTransfer;

    private const int HeaderBytes = 40, // struct fuse_in_header
        TransferBytes = 40, // struct fuse_read_in, struct fuse_write_in
        AllocateBytes = 32; // struct fuse_fallocate_in

    public long Offset { get; private init; }

    public long Length { get; private init; }

    /// <summary>The mode of fallocate(2).</summary>
    public int Mode { get; private init; }

    /// <summary>The data of a write. Whoever takes the call releases it.</summary>
    public PageBuffer? Payload { get; private init; }

    /// <summary>Reads a message, and copies a write's data out of it. Bad input gives
    /// <see cref="FuseOperation.Malformed"/>.</summary>
    public static FuseCall Parse(ReadOnlySpan<byte> message)
    {
        if (message.Length < HeaderBytes)
        {
            return default;
        }

        var call = new FuseCall(At<FuseOperation>(message, 4), At<ulong>(message, 8), At<ulong>(message, 16));
        ReadOnlySpan<byte> body = message[HeaderBytes..];
        FuseCall malformed = call with { Operation = FuseOperation.Malformed };
        switch (call.Operation)
        {
            case FuseOperation.Read or FuseOperation.Write when body.Length >= TransferBytes:
                call = call with { Offset = At<long>(body, 8), Length = At<uint>(body, 16) };
                break;
            case FuseOperation.Allocate when body.Length >= AllocateBytes:
                call = call with { Offset = At<long>(body, 8), Length = At<long>(body, 16), Mode = At<int>(body, 24) };
                break;
            case FuseOperation.Read or FuseOperation.Write or FuseOperation.Allocate:
                return malformed;
            default:
                return call;
        }

        long longest = call.Operation == FuseOperation.Allocate ? long.MaxValue : LongestTransfer;
        if (call.Offset < 0 || call.Length <= 0 || call.Length > Math.Min(longest, long.MaxValue - call.Offset))
        {
            return malformed;
        }

        if (call.Operation != FuseOperation.Write)
        {
            return call;
        }

        if (body.Length != TransferBytes + call.Length)
        {
            return malformed;
        }

        PageBuffer payload = BufferPool.Shared.Rent((int)call.Length);
        body[TransferBytes..].CopyTo(payload.Span);
        return call with { Payload = payload };
    }

    private static T At<T>(ReadOnlySpan<byte> bytes, int offset)
        where T : struct => MemoryMarshal.Read<T>(bytes[offset..]);
}
