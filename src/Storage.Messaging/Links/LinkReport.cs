using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging.Links;

/// <summary>What probes show of a link. The numbers are on the wire, and a higher one is worse.</summary>
public enum LinkCondition
{
    /// <summary>Nothing speaks against it.</summary>
    Sound,

    /// <summary>It was <see cref="Lossy"/>, and no probe has stalled for some seconds. That keeps an OSD aside, but
    /// sets none aside.</summary>
    Recovering,

    /// <summary>Large probes stall again and again, as when packets are lost.</summary>
    Lossy,

    /// <summary>Small probes pass and large ones never do, as when the ends disagree on the MTU.</summary>
    Blocked,

    /// <summary>Nothing is answered. That speaks against the link only if the peer is known to run.</summary>
    Silent,
}

/// <summary>Daemon → monitor, once a second while a link to an OSD is bad. Body: version u8, the gateway's name, count
/// i32, for each link the OSD i32 and its condition u8, and whether they are of the cluster network (bool).</summary>
/// <param name="Gateway">The sender's <see cref="GatewayRecord.Name"/>; empty if it is no gateway.</param>
/// <param name="Links">The bad links.</param>
public sealed record LinkReport(string Gateway, IReadOnlyList<(OsdId Osd, LinkCondition Condition)> Links)
{
    private const byte FormatVersion = 1;
    private const int MostLinks = 64;

    /// <summary>The links are those of the cluster network. An OSD names itself if it has no address there.</summary>
    public bool IsOfClusterNetwork { get; init; }

    /// <summary>Packs the message.</summary>
    public byte[] Encode()
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteString(Gateway);
        writer.WriteInt32(Math.Min(Links.Count, MostLinks));
        foreach ((OsdId osd, LinkCondition condition) in Links.Take(MostLinks))
        {
            writer.WriteInt32(osd.Value);
            writer.WriteByte((byte)condition);
        }

        writer.WriteBoolean(IsOfClusterNetwork);
        return writer.ToArray();
    }

    /// <summary>Reads the message.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such message.</exception>
    public static LinkReport Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "report of links");
        string gateway = reader.ReadString();
        var links = new (OsdId Osd, LinkCondition Condition)[Math.Min(reader.ReadCount(5), MostLinks)];
        for (int i = 0; i < links.Length; i++)
        {
            links[i] = (new OsdId(reader.ReadInt32()), (LinkCondition)reader.ReadByte());
        }

        bool isOfClusterNetwork = reader.ReadBoolean();
        reader.ExpectEnd();
        return
            (gateway.Length == 0 || GatewayRecord.IsName(gateway))
            && links.All(link => link.Condition is > LinkCondition.Sound and <= LinkCondition.Silent)
            ? new LinkReport(gateway, links) { IsOfClusterNetwork = isOfClusterNetwork }
            : throw new MalformedDataException("a report of links has a bad name or an unknown condition");
    }
}
