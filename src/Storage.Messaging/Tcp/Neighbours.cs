using System.Text;
using Storage.Cluster;

namespace Storage.Messaging.Tcp;

/// <summary>
/// The OSDs and gateways of a node on which each has an identity of its own. They keep talking through shared memory,
/// where no certificate is shown. The kernel tells the user at the other end, and so whether it is an OSD or a gateway.
/// Which one it is, the peer says itself: daemons of one user could read each other's keys anyway.
/// </summary>
/// <param name="Node">The node's identity, such as <c>node.a</c>.</param>
/// <param name="OsdUser">The user of its OSDs.</param>
/// <param name="GatewayUser">The user of its gateways.</param>
public sealed record Neighbours(string Node, uint OsdUser, uint GatewayUser)
{
    /// <summary>What the names of their Unix sockets have in common.</summary>
    internal string SocketPart => Entity.FingerprintOf(Encoding.UTF8.GetBytes(Node))[..16];

    /// <summary>Who is at the other end of a Unix socket, once it has greeted.</summary>
    /// <param name="user">Its user.</param>
    /// <param name="peer">What it says that it is.</param>
    /// <param name="label">What it calls itself. An OSD's client that moves objects has the OSD's label.</param>
    internal Principal Recognize(uint? user, PeerIdentity peer, DaemonLabel? label) =>
        (user == OsdUser, user == GatewayUser, peer.Kind, label?.Name.Split('.')) switch
        {
            (true, _, EntityKind.Osd, _) => Principal.OnNode(DaemonNames.OfOsd(peer.Id), Node),
            (true, _, EntityKind.Client, ["osd", _]) => Principal.OnNode(label!.Name, Node),
            (_, true, EntityKind.Client, [("nbd" or "s3") and var role, ..]) => Principal.OnNode(
                DaemonNames.OfGateway(role, Node),
                Node
            ),
            _ => Principal.Stranger,
        };
}
