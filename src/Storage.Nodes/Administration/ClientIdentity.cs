using Google.Protobuf;
using Grpc.Core;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Administration;

/// <summary>Writes the folder with which a client connects: its key, its certificate and the monitors'
/// addresses.</summary>
public static class ClientIdentity
{
    /// <summary>Makes a key in a folder, and has the monitors certify it.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="admin">Its monitors.</param>
    /// <param name="name">The identity's name.</param>
    /// <param name="folder">A new folder, or one that holds this identity.</param>
    /// <param name="ask">Sends the public key to the monitors, for a new identity or for a rotation.</param>
    /// <param name="cancellation">Ends the wait for the monitors.</param>
    /// <exception cref="OperatorException">The name is invalid, or the folder holds another identity.</exception>
    public static async Task<IdentityInfo> IssueAsync(
        ClusterFile cluster,
        AdminClient admin,
        string name,
        string folder,
        Func<ByteString, AsyncUnaryCall<CertificateReply>> ask,
        CancellationToken cancellation
    )
    {
        if (!Entity.IsName(name))
        {
            throw new OperatorException($"'{name}' is no name of an identity: 1 to 64 of A-Z a-z 0-9 . - _");
        }

        byte[] root = Enrolment.RootOf(cluster);
        var identity = new IdentityFolder(Path.GetFullPath(folder));
        if (
            (identity.Current is { } other && other.Own.Principal.Name != name)
            || (ClusterFile.TryRead(identity.Folder) is { } there && there.Fsid != cluster.Fsid)
        )
        {
            throw new OperatorException(
                $"{identity.Folder} holds another identity or cluster; name a new folder with --out."
            );
        }

        CertificateReply reply = await Enrolment.CertifyAsync(identity, root, ask);
        ClusterFile written = await new ClusterFile
        {
            Folder = identity.Folder,
            Fsid = cluster.Fsid,
            Monitors = [],
        }.FollowMonitorsAsync(admin, cancellation);
        await AuthoritySteps.ConfirmAsync(identity, reply, () => written.ConnectAdmin(), cancellation);
        return reply.Identity;
    }
}
