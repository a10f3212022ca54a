using Storage.Wire;

namespace Storage.Messaging;

/// <summary>How much room an OSD's metadata database has, as the OSD judges it.</summary>
public enum DatabaseState : byte
{
    /// <summary>Enough.</summary>
    Ample = 0,

    /// <summary>Operators should make room; nothing is refused.</summary>
    Low = 1,

    /// <summary>The OSD asks to step aside, and will refuse new data if it has to stay.</summary>
    Exhausted = 2,
}

/// <summary>An OSD's metadata database and the file system that it lies in, in bytes.</summary>
/// <param name="TotalBytes">Size of the file system.</param>
/// <param name="UsedBytes">The database's files.</param>
/// <param name="RoomBytes">What the database may still grow by: the free space, less what a compaction needs.</param>
/// <param name="State">What that means.</param>
public sealed record DatabaseSpace(long TotalBytes, long UsedBytes, long RoomBytes, DatabaseState State)
{
    /// <summary>True while the read cache in that file system is off because of errors.</summary>
    public bool IsReadCacheFailing { get; init; }

    internal static DatabaseSpace Decode(ref WireReader reader) =>
        new(
            reader.ReadSize(),
            reader.ReadSize(),
            reader.ReadSize(),
            (DatabaseState)Math.Min(reader.ReadByte(), (byte)DatabaseState.Exhausted)
        )
        {
            IsReadCacheFailing = reader.ReadBoolean(),
        };

    internal void Encode(WireWriter writer)
    {
        writer.WriteInt64(TotalBytes);
        writer.WriteInt64(UsedBytes);
        writer.WriteInt64(RoomBytes);
        writer.WriteByte((byte)State);
        writer.WriteBoolean(IsReadCacheFailing);
    }
}
