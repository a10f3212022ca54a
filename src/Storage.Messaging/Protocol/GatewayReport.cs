using System.Net;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Gateway → monitor: a sign of life, or the announcement that the gateway stops. Body: version u8, name,
/// host, address, build, level u8, stopping (bool), and from a gateway with portals their five texts, and
/// <see cref="GatewayPortals.LaterTexts"/>. A gateway with <see cref="DroppedClients"/> writes all eight texts, also
/// without portals, then its own text, and whether it has portals (bool). A gateway with
/// <see cref="FailingChores"/> writes all of that, and then this text. <see cref="UnfinishedVolumes"/> follows in the
/// same way, and then <see cref="SharedAddresses"/> with <see cref="HeldAddresses"/> and
/// <see cref="GatewayPortals.SharePorts"/>, and last <see cref="FullShares"/>. A reader ignores what follows.</summary>
/// <param name="Name">See <see cref="GatewayRecord.Name"/>.</param>
/// <param name="Host">The name of its machine.</param>
/// <param name="Address">HOST:PORT where it listens.</param>
/// <param name="Build">Version and commit of its program.</param>
public sealed record GatewayReport(string Name, string Host, string Address, string Build)
{
    private const byte FormatVersion = 1;

    private const int PortalTexts = 8;
    private const int LongestDroppedClients = 1000;

    // With the other texts it has to fit into the body that release 1.5 takes.
    private const int LongestFailingChores = 400;
    private const int LongestUnfinishedVolumes = 1000;

    // Seventeen texts, and room for later fields.
    private const int LongestBody = 4096;

    /// <summary>The newest formats that its build reads.</summary>
    public byte Level { get; init; } = FormatLevel.Newest;

    /// <summary>The gateway is being stopped on purpose.</summary>
    public bool IsStopping { get; init; }

    /// <summary>Where it serves iSCSI and NVMe/TCP; null if it is not meant to serve either.</summary>
    public GatewayPortals? Portals { get; init; }

    /// <summary>The clients that it keeps dropping for breaking their protocol, and why; empty for none. Monitors keep
    /// 1000 characters, and only in memory: clients must not be able to make epochs.</summary>
    public string DroppedClients { get; init; } = "";

    /// <summary>Its periodic work that keeps failing, and why; empty for none. The first 400 characters are sent, and
    /// monitors keep them only in memory.</summary>
    public string FailingChores { get; init; } = "";

    /// <summary>The changes of volumes that have stopped half-way, from <see cref="Summarize"/>; empty for none. It is
    /// cut to the room that the other texts leave, and monitors keep it only in memory.</summary>
    public string UnfinishedVolumes { get; init; } = "";

    /// <summary>See <see cref="GatewayRecord.SharedAddresses"/>; at most <see cref="GatewayRecord.LongestText"/>
    /// characters.</summary>
    public string SharedAddresses { get; init; } = "";

    /// <summary>Those of <see cref="SharedAddresses"/> that its machine has now. Monitors keep them only in
    /// memory.</summary>
    public string HeldAddresses { get; init; } = "";

    /// <summary>The shares that are nearly full, from <see cref="Summarize"/>; empty for none. It comes last, is cut to
    /// the room that the other texts leave, and monitors keep it only in memory.</summary>
    public string FullShares { get; init; } = "";

    /// <summary>Joins sentences by <c> | </c> as far as they fit, and counts the others.</summary>
    public static string Summarize(IReadOnlyList<string> sentences)
    {
        const int RoomForCount = 20;
        int length = 0;
        string[] fitting =
        [
            .. sentences.TakeWhile(
                (one, i) => (length += one.Length + 3) <= LongestUnfinishedVolumes - RoomForCount || i == 0
            ),
        ];
        int rest = sentences.Count - fitting.Length;
        return string.Join(" | ", rest > 0 ? [.. fitting, $"and {rest} more"] : fitting);
    }

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteString(Name);
        writer.WriteString(Host);
        writer.WriteString(Address);
        writer.WriteString(Build);
        writer.WriteByte(Level);
        writer.WriteBoolean(IsStopping);
        string[] texts = Portals is var (iscsi, nvme, discovery, problem)
            ? [iscsi, nvme, discovery, problem, Portals.OpenerName, .. Portals.LaterTexts()]
            : [];
        string ports = Portals?.SharePorts ?? "";
        int afterVolumes = SharedAddresses.Length + ports.Length + FullShares.Length;
        int afterChores = UnfinishedVolumes.Length + afterVolumes;
        bool hasMore = DroppedClients.Length + FailingChores.Length + afterChores > 0;
        for (int i = 0; i < (hasMore ? PortalTexts : texts.Length); i++)
        {
            writer.WriteString(texts.ElementAtOrDefault(i) ?? "");
        }

        if (hasMore)
        {
            writer.WriteString(DroppedClients);
            writer.WriteBoolean(Portals is not null);
        }

        if (FailingChores.Length + afterChores > 0)
        {
            writer.WriteString(Printable(FailingChores, LongestFailingChores));
        }

        string[] addresses = afterVolumes > 0 ? [SharedAddresses, HeldAddresses, ports] : [];
        int reserved = sizeof(int) + addresses.Sum(text => sizeof(int) + text.Length);
        if (afterChores > 0 && LongestBody - writer.Length - reserved is > 0 and int room)
        {
            writer.WriteString(Printable(UnfinishedVolumes, Math.Min(room, LongestUnfinishedVolumes)));
            foreach (string text in addresses)
            {
                writer.WriteString(text);
            }

            if (FullShares.Length > 0 && LongestBody - writer.Length - sizeof(int) is > 0 and int left)
            {
                writer.WriteString(Printable(FullShares, Math.Min(left, LongestUnfinishedVolumes)));
            }
        }
    }

    /// <summary>Reads the message. Its texts go to logs and terminals, so they are cut to
    /// <see cref="GatewayRecord.LongestText"/> characters, and all but printable ASCII becomes <c>?</c>.</summary>
    /// <param name="body">The message's body, at most 4096 bytes.</param>
    /// <returns>The message.</returns>
    /// <exception cref="MalformedDataException">The body is too long or cut off, or the name is not valid.</exception>
    public static GatewayReport Decode(ReadOnlySpan<byte> body)
    {
        if (body.Length > LongestBody)
        {
            throw new MalformedDataException($"a gateway's report has at most {LongestBody} bytes, not {body.Length}");
        }

        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "gateway's report");
        var report = new GatewayReport(
            reader.ReadString(),
            Printable(reader.ReadString()),
            Printable(reader.ReadString()),
            Printable(reader.ReadString())
        )
        {
            Level = reader.ReadByte(),
            IsStopping = reader.ReadBoolean(),
            Portals =
                reader.Remaining == 0
                    ? null
                    : new GatewayPortals(
                        Printable(reader.ReadString()),
                        Printable(reader.ReadString()),
                        Printable(reader.ReadString()),
                        Printable(reader.ReadString())
                    )
                    {
                        OpenerName = Printable(reader.ReadString()),
                        Contended = reader.Remaining == 0 ? "" : Printable(reader.ReadString()),
                        DamagedShares = reader.Remaining == 0 ? "" : Printable(reader.ReadString()),
                        UnservedShares = reader.Remaining == 0 ? "" : Printable(reader.ReadString()),
                    },
        };
        if (reader.Remaining > 0)
        {
            report = report with
            {
                DroppedClients = Printable(reader.ReadString(), LongestDroppedClients),
                Portals = reader.ReadBoolean() ? report.Portals : null,
                FailingChores = reader.Remaining == 0 ? "" : Printable(reader.ReadString(), LongestFailingChores),
                UnfinishedVolumes =
                    reader.Remaining == 0 ? "" : Printable(reader.ReadString(), LongestUnfinishedVolumes),
                SharedAddresses = reader.Remaining == 0 ? "" : OnlyAddresses(reader.ReadString()),
                HeldAddresses = reader.Remaining == 0 ? "" : OnlyAddresses(reader.ReadString()),
            };
        }

        if (reader.Remaining > 0)
        {
            string ports = Printable(reader.ReadString());
            report = report with
            {
                Portals = report.Portals is { } portals ? portals with { SharePorts = ports } : null,
                FullShares = reader.Remaining == 0 ? "" : Printable(reader.ReadString(), LongestUnfinishedVolumes),
            };
        }

        return GatewayRecord.IsName(report.Name)
            ? report
            : throw new MalformedDataException($"'{Printable(report.Name)}' is no name of a gateway");
    }

    /// <summary>What a monitor can tell of a gateway that is too old to report by itself.</summary>
    /// <param name="peer">The other end of a connection.</param>
    /// <param name="label">What it said in its greeting; null for nothing.</param>
    /// <returns>Null if the peer is no such gateway.</returns>
    public static GatewayReport? OfOlder(PeerIdentity peer, DaemonLabel? label) =>
        peer is { Kind: EntityKind.Client, Level: < FormatLevel.Gateways }
        && label?.Name.Split('.')[0] is { } kind
        && GatewayRecord.Kinds.Contains(kind)
            ? new GatewayReport(
                GatewayRecord.NameOf(kind, label.Host),
                Printable(label.Host),
                "",
                Printable(label.Build)
            )
            {
                Level = peer.Level,
            }
            : null;

    /// <summary>Cuts a text, and turns all but printable ASCII into <c>?</c>.</summary>
    /// <param name="text">Any text.</param>
    /// <param name="longest">The most characters.</param>
    /// <returns>A text that is safe in logs and terminals.</returns>
    public static string Printable(string text, int longest = GatewayRecord.LongestText) =>
        string.Concat(text.Take(longest).Select(c => c is >= ' ' and <= '~' ? c : '?'));

    // They become part of commands that people copy.
    private static string OnlyAddresses(string text) =>
        text.Length > GatewayRecord.LongestText
            ? ""
            : string.Join(
                ' ',
                text.Split(' ')
                    .Where(word => IPAddress.TryParse(word, out IPAddress? address) && address.ToString() == word)
            );
}
