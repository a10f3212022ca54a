using System.Security.Cryptography;
using Google.Protobuf;
using Storage.Client;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Processes;

/// <summary>Puts an identity of its own into the folder of an OSD or a gateway. The daemon renews it by itself.
/// </summary>
internal static class DaemonIdentity
{
    /// <summary>Has the daemon's key certified, or a new one if the monitors do not take that one any more.</summary>
    /// <param name="node">The node's identity, which asks.</param>
    /// <param name="folder">The folder of the daemon, which does not run.</param>
    /// <param name="request">Its role, and an OSD's number.</param>
    /// <param name="ask">Sends the request to the monitors.</param>
    public static void Certify(
        Credentials node,
        string folder,
        DaemonCertifyRequest request,
        Func<DaemonCertifyRequest, CertificateReply> ask
    )
    {
        request.Node = node.Own.Principal.Name;
        string name =
            request.Role == "osd"
                ? DaemonNames.OfOsd((ulong)request.Osd)
                : DaemonNames.OfGateway(request.Role, request.Node);

        // A daemon that was broken into can put links into its folder, and root would follow them to the node's key.
        // So the new key is made in memory, and a key from the folder is written back only if it is the daemon's own.
        IdentityFolder identity = OpenOrClear(folder);
        using ECDsa? held = identity.Current is { } own && own.Own.Principal.Name == name ? own.OpenKey() : null;
        using ECDsa fresh = Authority.NewKey();
        request.HeldKey = ByteString.CopyFrom(held?.ExportSubjectPublicKeyInfo() ?? []);
        request.PublicKey = ByteString.CopyFrom(fresh.ExportSubjectPublicKeyInfo());
        CertificateReply reply = ask(request);
        identity.Install(
            reply.PublicKey == request.PublicKey ? fresh : held!,
            reply.Certificate.ToByteArray(),
            AuthoritySteps.TrustOf(reply) ?? node.Trust,
            isMixed: false
        );
    }

    /// <summary>Whether a daemon's folder has the file of an identity.</summary>
    public static bool IsIn(string folder) => File.Exists(Path.Combine(folder, IdentityFolder.IdentityName));

    /// <summary>Whether a daemon's certificate is still valid, and is of the authority that has signed its node's.
    /// </summary>
    public static bool IsCurrent(Credentials node, string folder)
    {
        try
        {
            return new IdentityFolder(folder).Current is { } own
                && own.Own.JudgeTime(DateTimeOffset.UtcNow) is null
                && own.Issuer == node.Issuer;
        }
        catch (IOException)
        {
            return false; // damaged
        }
    }

    private static IdentityFolder OpenOrClear(string folder)
    {
        try
        {
            return new IdentityFolder(folder);
        }
        catch (IOException)
        {
            File.Delete(Path.Combine(folder, IdentityFolder.IdentityName)); // damaged, and about to be replaced
            return new IdentityFolder(folder);
        }
    }
}
