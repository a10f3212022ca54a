using Storage.Files;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>Reads and writes attributes as NFS 3 has them (RFC 1813, section 2.6).</summary>
internal static class Nfs3Attributes
{
    /// <summary>Writes fattr3. Each snapshot is a file system of its own, because its files have the same numbers.
    /// Linux shows a root that it has not entered yet on the device of the share, so each root has its own number too.
    /// </summary>
    public static void Write(XdrWriter to, long incarnation, ulong snapshot, in Inode file)
    {
        to.Write((int)file.Type).Write(file.Mode).Write(file.Links).Write(file.User).Write(file.Group);
        to.WriteHyper(file.Size).WriteHyper(file.UsedBytes).WriteHyper(file.Device);
        to.WriteHyper((ulong)incarnation ^ snapshot).WriteHyper(new FileHandle(snapshot, file.Number).ListedNumber);
        WriteTime(to, file.Accessed);
        WriteTime(to, file.Modified);
        WriteTime(to, file.Changed);
    }

    /// <summary>Writes wcc_data, by which a client sees whether anybody else has changed the file.</summary>
    public static void Write(XdrWriter to, long incarnation, in FileChange change)
    {
        to.Write(true).WriteHyper(change.Before.Size);
        WriteTime(to, change.Before.Modified);
        WriteTime(to, change.Before.Changed);
        Write(to.Write(true), incarnation, snapshot: 0, change.After);
    }

    /// <summary>Reads sattr3.</summary>
    public static NewAttributes Read(XdrReader from) =>
        new()
        {
            Mode = from.ReadBoolean() ? (int)from.ReadUInt32() : null,
            User = from.ReadBoolean() ? from.ReadUInt32() : null,
            Group = from.ReadBoolean() ? from.ReadUInt32() : null,
            Size = from.ReadBoolean() ? from.ReadOffset() : null,
            Accessed = ReadNewTime(from),
            Modified = ReadNewTime(from),
        };

    /// <exception cref="MalformedDataException">The nanoseconds make a second or more.</exception>
    public static long ReadTime(XdrReader from) =>
        NfsValues.Join(from.ReadUInt32(), (uint)from.ReadAtMost((int)NfsValues.NanosecondsPerSecond - 1));

    private static NewTime? ReadNewTime(XdrReader from) =>
        from.ReadAtMost(2) switch
        {
            0 => null,
            1 => new NewTime(null),
            _ => new NewTime(ReadTime(from)),
        };

    private static void WriteTime(XdrWriter to, long time)
    {
        (long seconds, uint nanoseconds) = NfsValues.Split(time);
        to.Write((uint)Math.Clamp(seconds, 0, uint.MaxValue)).Write(nanoseconds);
    }
}
