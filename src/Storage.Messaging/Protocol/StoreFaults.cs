using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>What is wrong with an OSD's store, apart from its speed.</summary>
public sealed record StoreFaults
{
    private const int LongestText = 400;

    /// <summary>Of a sound store, and of an OSD that does not tell.</summary>
    public static StoreFaults None { get; } = new();

    /// <summary>What its next start needs, and is damaged; empty if nothing is known to be.</summary>
    public string Damage { get; init; } = "";

    /// <summary>Why the store has stopped, in the last report of a process that ends; else empty.</summary>
    public string Failure { get; init; } = "";

    /// <summary>Reads that a device has refused since the last report, without those of places that were known to be
    /// bad.</summary>
    public long FailedReads { get; init; }

    /// <summary>Reads since the last report that failed at a place which had failed before, and was written anew
    /// since.</summary>
    public long FailedRepairs { get; init; }

    /// <summary>The device of the last of those reads.</summary>
    public DeviceRole Device { get; init; }

    /// <summary>What an OSD answers when a check is over.</summary>
    /// <param name="damage">Its <see cref="Damage"/>.</param>
    public static string Verdict(string damage) => damage.Length > 0 ? "damaged" : "sound";

    internal static StoreFaults Decode(ref WireReader reader) =>
        new()
        {
            Damage = ReadText(ref reader),
            Failure = ReadText(ref reader),
            FailedReads = reader.ReadTally(),
            FailedRepairs = reader.ReadTally(),
            Device = (DeviceRole)Math.Min(reader.ReadByte(), (byte)DeviceRole.Cache),
        };

    internal void Encode(WireWriter writer)
    {
        writer.WriteString(Damage);
        writer.WriteString(Failure);
        writer.WriteInt64(FailedReads);
        writer.WriteInt64(FailedRepairs);
        writer.WriteByte((byte)Device);
    }

    private static string ReadText(ref WireReader reader) =>
        string.Concat(reader.ReadString().Take(LongestText).Select(c => c is >= ' ' and <= '~' ? c : '?'));
}
