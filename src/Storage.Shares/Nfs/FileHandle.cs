using System.Buffers.Binary;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>Names a file to clients, across failovers. On the wire: the share's incarnation, the snapshot and the
/// file's number, big-endian u64 each. Behind a front the share's UUID follows.</summary>
/// <param name="Snapshot">The snapshot's id; 0 for the share itself.</param>
/// <param name="File">The file's number.</param>
internal readonly record struct FileHandle(ulong Snapshot, ulong File)
{
    public const int Bytes = 3 * sizeof(ulong);

    private const int BytesBehindFront = Bytes + 16;
    private const int LongestHandle = 128;

    public static FileHandle Root => new(0, Inode.RootNumber);

    public static FileHandle Snapshots => new(0, Inode.SnapshotsNumber);

    /// <summary>The number under which its directory lists it. The roots of all snapshots have the same own number.
    /// </summary>
    public ulong ListedNumber => Snapshot != 0 && File == Inode.RootNumber ? (1UL << 62) | Snapshot : File;

    public static NfsStatus Read(XdrReader from, long incarnation, out FileHandle handle)
    {
        ReadOnlySpan<byte> bytes = from.ReadOpaque(LongestHandle).Span;
        handle = bytes.Length is Bytes or BytesBehindFront
            ? new(BinaryPrimitives.ReadUInt64BigEndian(bytes[8..]), BinaryPrimitives.ReadUInt64BigEndian(bytes[16..]))
            : default;
        return handle.File == 0 ? NfsStatus.BadHandle
            : BinaryPrimitives.ReadInt64BigEndian(bytes) != incarnation ? NfsStatus.Stale
            : NfsStatus.Ok;
    }

    /// <summary>The share that the next handle names, which stays unread; null if it names none.</summary>
    public static Guid? PeekShare(XdrReader from) =>
        from.Peek().ReadOpaque(LongestHandle) is { Length: BytesBehindFront } bytes
            ? new Guid(bytes.Span[Bytes..], bigEndian: true)
            : null;

    public void Write(XdrWriter to, long incarnation, ShareGrant grant)
    {
        to.Write(grant.BehindFront is null ? Bytes : BytesBehindFront);
        to.WriteHyper(incarnation).WriteHyper(Snapshot).WriteHyper(File);
        if (grant.BehindFront is { } share)
        {
            Span<byte> uuid = stackalloc byte[BytesBehindFront - Bytes];
            share.TryWriteBytes(uuid, bigEndian: true, out _);
            to.WriteFixed(uuid);
        }
    }
}
