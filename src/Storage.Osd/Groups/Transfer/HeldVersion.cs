using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>One of the versions that an OSD stores under an object's name: a clone, or the live object.</summary>
/// <param name="Snapshot">The clone's number, or <see cref="ObjectId.NoSnapshot"/>.</param>
/// <param name="Version">The log entry that gave it its content.</param>
internal readonly record struct HeldVersion(ulong Snapshot, PgVersion Version)
{
    public const int PackedBytes = 20;

    public static HeldVersion Decode(ref WireReader reader)
    {
        var held = new HeldVersion(reader.ReadUInt64(), reader.ReadPgVersion());
        return held.Snapshot is <= SnapshotIntervals.LargestId or ObjectId.NoSnapshot && held.Version != PgVersion.Zero
            ? held
            : throw new MalformedDataException($"a copy builds on snapshot {held.Snapshot} in version {held.Version}");
    }

    /// <summary>Reads the list at the end of a message; one of an older format level has none.</summary>
    public static List<HeldVersion> DecodeList(ref WireReader reader)
    {
        var versions = new List<HeldVersion>();
        for (int i = reader.Remaining > 0 ? reader.ReadCount(PackedBytes) : 0; i > 0; i--)
        {
            versions.Add(Decode(ref reader));
        }

        return versions;
    }

    /// <summary>Ends a message with a list. An empty one takes no bytes.</summary>
    public static void EncodeList(WireWriter writer, List<HeldVersion> versions)
    {
        if (versions.Count > 0)
        {
            writer.WriteInt32(versions.Count);
            versions.ForEach(held => held.Encode(writer));
        }
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteUInt64(Snapshot);
        writer.WriteVersion(Version);
    }
}
