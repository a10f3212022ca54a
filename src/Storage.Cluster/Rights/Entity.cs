using System.Security.Cryptography;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>An identity as the map knows it: a node or a client. Holds no secret.</summary>
/// <param name="Name">1 to 64 letters, digits, dots, hyphens and underscores.</param>
/// <param name="Rights">What it may do.</param>
/// <param name="Keys">Fingerprints of its keys, the newest first: two while one is rotated.</param>
public sealed record Entity(string Name, Capabilities Rights, IReadOnlyList<string> Keys)
{
    /// <summary>What the names of nodes begin with.</summary>
    public const string NodePrefix = "node.";

    /// <summary>How names of the dashboard's users begin.</summary>
    public const string UserPrefix = "user.";

    private const byte FormatVersion = 1;

    /// <summary>How long each of its certificates is valid.</summary>
    public TimeSpan Lifetime { get; init; } = TimeSpan.FromDays(7);

    /// <summary>When its newest certificate ends, milliseconds since 1970 UTC.</summary>
    public long Expires { get; init; }

    /// <summary>A user of the dashboard: its key is the hash of a password, and it never had a certificate.</summary>
    public bool HasPassword => Expires == 0 && Name.StartsWith(UserPrefix, StringComparison.Ordinal);

    /// <summary>Of a node: its IP address, then other addresses and DNS names under which clients reach it.</summary>
    public IReadOnlyList<string> Addresses { get; init; } = [];

    /// <summary>Of an OSD or a gateway: the identity of its node. Empty of all others.</summary>
    public string Node { get; init; } = "";

    /// <summary>The newest <see cref="AuthorityReplacement.Step"/> that its holder has confirmed to have on its
    /// disk.</summary>
    public uint AuthorityStep { get; init; }

    /// <summary>The epoch in which a client's identity was made, which tells it from earlier ones of its name. Nodes
    /// and identities from before <see cref="FormatLevel.IdentityEpochs"/> have none.</summary>
    public Epoch Created { get; init; }

    /// <summary>Whether a text can name an entity.</summary>
    /// <param name="name">The text.</param>
    /// <returns>True if it can.</returns>
    public static bool IsName(string name) =>
        name.Length is > 0 and <= 64
        && char.IsAsciiLetterOrDigit(name[0])
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    /// <summary>Whether a name is that of a login provider's person. <see cref="IsName"/> refuses those.</summary>
    /// <param name="name">An entity's name.</param>
    /// <returns>True if it is.</returns>
    public static bool IsOfProvider(string name) => name.Contains('@');

    /// <summary>Whether a name is that of a node, also of one that was removed. No client can have such a name.
    /// </summary>
    /// <param name="name">An entity's name.</param>
    /// <returns>True if it is.</returns>
    public static bool IsOfNode(string name) =>
        name.StartsWith(NodePrefix, StringComparison.Ordinal) && !IsOfProvider(name);

    /// <summary>What stands in the map in place of a public key or a token's secret.</summary>
    /// <param name="bytes">The secret, or the key as SubjectPublicKeyInfo.</param>
    /// <returns>SHA-256, hexadecimal.</returns>
    public static string FingerprintOf(ReadOnlySpan<byte> bytes) => Convert.ToHexStringLower(SHA256.HashData(bytes));

    internal void Encode(WireWriter writer)
    {
        int start = GrowingRecord.Begin(writer, FormatVersion, FormatVersion);

        // Clients of release 1.3 would refuse a map with a capability that they do not know. They only ask whether
        // a server may be one, so they are told 'node', and skip what follows the addresses.
        writer.WriteString(Rights.IsDaemon ? "node" : Rights.ToString());
        writer.WriteString(string.Join(' ', Keys));
        writer.WriteUInt32((uint)Lifetime.TotalSeconds);
        writer.WriteInt64(Expires);
        writer.WriteString(string.Join(' ', Addresses));
        if (AuthorityStep > 0 || Rights.IsDaemon || Created != Epoch.None)
        {
            writer.WriteUInt32(AuthorityStep);
        }

        if (Rights.IsDaemon || Created != Epoch.None)
        {
            writer.WriteString(Rights.ToString());
            writer.WriteString(Node);
        }

        if (Created != Epoch.None)
        {
            writer.WriteUInt32(Created.Value);
        }

        GrowingRecord.End(writer, start);
    }

    internal static Entity Decode(string name, ref WireReader reader)
    {
        WireReader record = GrowingRecord.Read(ref reader, FormatVersion, "entity record", out _);
        try
        {
            var entity = new Entity(name, Capabilities.Parse(record.ReadString()), Words(record.ReadString()))
            {
                Lifetime = TimeSpan.FromSeconds(record.ReadUInt32()),
                Expires = record.ReadInt64(),
                Addresses = Words(record.ReadString()),
                AuthorityStep = record.Remaining > 0 ? record.ReadUInt32() : 0,
            };
            return record.Remaining == 0
                ? entity
                : entity with
                {
                    Rights = Capabilities.Parse(record.ReadString()),
                    Node = record.ReadString(),
                    Created = new Epoch(record.Remaining > 0 ? record.ReadUInt32() : 0),
                };
        }
        catch (FormatException e)
        {
            throw new MalformedDataException($"rights of {name}: {e.Message}", e);
        }
    }

    private static string[] Words(string text) => text.Split(' ', StringSplitOptions.RemoveEmptyEntries);
}
