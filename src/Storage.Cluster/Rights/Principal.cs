using Storage.Wire;

namespace Storage.Cluster;

/// <summary>As what an entity's processes may appear. It stands in certificates, for peers that have no map
/// yet.</summary>
public enum EntityRole : byte
{
    /// <summary>As clients only.</summary>
    Client,

    /// <summary>As servers too: OSDs or gateways.</summary>
    Node,

    /// <summary>As monitors too.</summary>
    Monitor,
}

/// <summary>Who a peer has proved to be. What it may do stands in the map. Daemons pass it on with what they
/// forward.</summary>
/// <param name="Name">The entity's name.</param>
/// <param name="Key">Fingerprint of the key that it has proved to hold (<see cref="Entity.FingerprintOf"/>).</param>
/// <param name="Role">What its certificate says.</param>
/// <param name="Since">The epoch of its certificate: an older map may not know it yet.</param>
public sealed record Principal(string Name, string Key, EntityRole Role = EntityRole.Client, Epoch Since = default)
{
    /// <summary>Whoever was not asked who he is. He may do everything until the cluster is secure, then
    /// nothing.</summary>
    public static Principal Anybody { get; } = new("anybody", "", EntityRole.Monitor);

    /// <summary>Whoever was asked and has shown no certificate.</summary>
    public static Principal Stranger { get; } = new("a client without an identity", "");

    /// <summary>A part of the same process, or a monitor on its own behalf.</summary>
    public static Principal Inside { get; } = new("the daemon itself", "", EntityRole.Monitor);

    /// <summary>A daemon at a Unix socket of its node, whose user the kernel has vouched for. It counts only while the
    /// map has an identity of that name on that node.</summary>
    /// <param name="name">One of <see cref="DaemonNames"/>.</param>
    /// <param name="node">The node's identity, which stands in place of a key.</param>
    public static Principal OnNode(string name, string node) => new(name, node, EntityRole.Node);

    /// <summary>What it may do.</summary>
    /// <param name="map">The newest map there is.</param>
    /// <returns>Null if the map does not know it, or not with this key.</returns>
    public Capabilities? RightsIn(ClusterMap map) =>
        this == Inside || (this == Anybody && !map.Security.IsEnforced) ? Capabilities.Everything
        : map.Security.Entities.GetValueOrDefault(Name) is { } entity && IsHolderOf(entity) ? entity.Rights
        : null;

    /// <summary>Whether the map knows it, and its rights do not reach operators' objects.</summary>
    public bool IsTenantIn(ClusterMap map) => RightsIn(map) is { IsOperator: false };

    /// <summary>Writes it behind a message that is forwarded; nothing for <see cref="Anybody"/>, whom older releases do
    /// not know to be named.</summary>
    /// <param name="writer">Where to.</param>
    public void EncodeUnlessAnybody(WireWriter writer)
    {
        if (this != Anybody)
        {
            writer.WriteString(Name);
            writer.WriteString(Key);
            writer.WriteByte((byte)Role);
            writer.WriteUInt32(Since.Value);
        }
    }

    /// <summary>Reads what <see cref="EncodeUnlessAnybody"/> wrote, up to the message's end.</summary>
    /// <param name="reader">Where from.</param>
    /// <returns>The principal.</returns>
    public static Principal DecodeRest(ref WireReader reader)
    {
        Principal principal =
            reader.Remaining == 0
                ? Anybody
                : new Principal(
                    reader.ReadString(),
                    reader.ReadString(),
                    (EntityRole)reader.ReadByte(),
                    new Epoch(reader.ReadUInt32())
                );
        reader.ExpectEnd();
        return principal;
    }

    // A certificate's key is a fingerprint, so it is never the name of a node. A certificate or a login from
    // before the identity was made belongs to an earlier identity of that name, even if the key is the same.
    private bool IsHolderOf(Entity entity) =>
        (entity.Keys.Contains(Key) || (entity.Rights.IsDaemon && entity.Node == Key))
        && (Since == Epoch.None || Since >= entity.Created);
}
