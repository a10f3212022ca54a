using Grpc.Core;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes;

/// <summary><c>node refresh</c>: keeps a node's own folder up to date. No daemon does that on a node without a monitor,
/// once its OSDs and gateways have identities of their own.</summary>
public static class NodeRefresh
{
    /// <summary>Renews the certificate if that is due, follows a replacement of the authority, and writes down who the
    /// monitors are. It changes the cluster map only in the first two cases. It also delivers the entries that wait
    /// here for the audit log.</summary>
    public static async Task RunAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        using AdminClient admin = cluster.ConnectAdmin(); // renews at half life
        await cluster.FollowMonitorsAsync(admin, cancellation);
        await KeptAuditEntry.DeliverAllAsync(cluster, TimeSpan.FromSeconds(10));
        if (new IdentityFolder(cluster.Folder).Current is { } own && await IsBehindAsync(admin, own, cancellation))
        {
            await cluster.RenewAsync([], cancellation);
        }
    }

    private static async Task<bool> IsBehindAsync(AdminClient admin, Credentials own, CancellationToken cancellation)
    {
        try
        {
            AuthorityStatusReply status = await admin.AuthorityStatusAsync(new(), cancellationToken: cancellation);
            return own.Trust.Step < status.Step || status.Waiting.Any(one => one.Name == own.Own.Principal.Name);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Unimplemented)
        {
            return false; // monitors of release 1.3 cannot replace the authority
        }
    }
}
