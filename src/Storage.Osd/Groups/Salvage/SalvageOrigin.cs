using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The version that a client wrote and from which salvages have made another. Versions of one origin differ only in
/// their <see cref="LostRanges"/>, so they can stand in for each other after a crash has cut a salvage off. The log
/// tells the origin if the entry counts and nobody has the object, and an attribute tells it in the opposite case.
/// <code>the salvaged version, its origin</code>
/// </summary>
internal static class SalvageOrigin
{
    /// <summary>Name of the attribute. It says nothing once the object has another version than it names.</summary>
    public const string Attribute = "so";

    private const int PackedLength = 24;

    public static byte[] Encode(PgVersion salvaged, PgVersion origin)
    {
        var writer = new WireWriter(PackedLength);
        writer.WriteVersion(salvaged);
        writer.WriteVersion(origin);
        return writer.ToArray();
    }

    /// <summary>That of the version which an OSD has described.</summary>
    public static PgVersion Of(HeldRows held)
    {
        if (held.Description?.Attributes.GetValueOrDefault(Attribute) is not { Length: PackedLength } packed)
        {
            return held.Version;
        }

        var reader = new WireReader(packed);
        return reader.ReadPgVersion() == held.Version ? reader.ReadPgVersion() : held.Version;
    }

    /// <summary>That of a missing version.</summary>
    public static PgVersion Find(PgLog log, ObjectId id, PgVersion version, List<HeldRows> sources)
    {
        while (
            log.Find(version) is { IsLost: true, Touched.IsEmpty: true } entry
            && entry.Object == id
            && entry.Prior < version
        )
        {
            version = entry.Prior;
        }

        return sources.Find(held => held.Version == version) is { } holder ? Of(holder) : version;
    }
}
