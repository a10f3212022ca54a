using System.Net;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Administration;

/// <summary><c>cluster secure</c>: a running cluster gets an authority, then each machine an identity, which its
/// daemons take up by themselves. At the end plain text is refused.</summary>
public sealed class ClusterSecuring(
    ClusterFile cluster,
    string name,
    Action<string> report,
    CancellationToken cancellation
)
{
    // Longer than daemons take to try TLS again.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(20);

    private readonly IdentityFolder _identity = new(cluster.Folder);

    private bool HasMonitor => cluster.MonitorAddresses.Any(IsHere);

    /// <summary>Makes the authority and this machine's identity.</summary>
    /// <returns>Where the recovery file is.</returns>
    public async Task<string> BeginAsync(string? recoveryFile)
    {
        using AdminClient admin = cluster.ConnectAdmin();
        ClusterMap map = await StateExport.ReadMapAsync(admin, cancellation);
        string? wrong =
            map.Level < FormatLevel.Identities
                ? "the cluster still writes the formats of an older release: run 'storage upgrade finish' first."
            : map.Security.HasCertificates && !_identity.HoldsAuthority
                ? "the cluster has an authority already: give the --token that the first machine printed."
            : !HasMonitor ? "begin on a machine that runs a monitor."
            : null;
        (Authority authority, recoveryFile) = wrong is null
            ? Enrolment.BeginAuthority(_identity, cluster.Fsid, recoveryFile)
            : throw new OperatorException(wrong);
        await admin.NetworkSetAsync(
            new NetworkSetRequest { Mode = "mixed", Authority = Entity.FingerprintOf(authority.Certificate) },
            cancellationToken: cancellation
        );
        await Enrolment.CertifyAsync(_identity, authority.Certificate, key => admin.AuthCreateAsync(
                new AuthCreateRequest
                {
                    Name = Entity.NodePrefix + name,
                    Allow = { "monitor" },
                    PublicKey = key,
                    Addresses = { OwnAddresses() },
                },
                cancellationToken: cancellation
            ));
        return recoveryFile;
    }

    /// <summary>Gives one more machine its identity.</summary>
    public Task JoinAsync(JoinToken token) =>
        Authority.ClusterOf(token.Root) == cluster.Fsid
            ? Enrolment.JoinAsync(
                _identity,
                token,
                new NodeJoinRequest
                {
                    Host = name,
                    Addresses = { OwnAddresses() },
                    WithoutMonitor = !HasMonitor,
                },
                cancellation
            )
            : throw new OperatorException(
                $"the token is of cluster {Authority.ClusterOf(token.Root)}, and this machine of {cluster.Fsid}."
            );

    /// <summary>Takes the next step once this machine has its identity. It makes a token if other machines still need
    /// identities, and otherwise makes the cluster refuse plain text.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="wantedMode"><c>secure</c> or <c>signed</c>; null for the current mode, or else secure.</param>
    /// <param name="finish">The operator says that all machines have identities.</param>
    /// <param name="confirmed">OSDs and clients that still speak plain text may be cut off; monitors never are.</param>
    public async Task<SecuringStep> ContinueAsync(AdminClient admin, string? wantedMode, bool finish, bool confirmed)
    {
        string mode = (await admin.AuthListAsync(new AuthListRequest(), cancellationToken: cancellation)).NetworkMode;
        if (mode != "mixed" || finish || cluster.MonitorAddresses.All(AddressRules.IsLoopback))
        {
            mode = wantedMode ?? (mode == "mixed" ? "secure" : mode);
            await FinishAsync(mode, confirmed);
            return new SecuringStep { NetworkMode = mode };
        }

        // A monitor notices its machine's new identity only after some seconds, and the token is useless until then.
        await Polling.UntilAsync(TryTlsAsync, s_patience, report, cancellation);
        JoinToken token = await Enrolment.CreateTokenAsync(
            cluster,
            Enrolment.UsualValidity,
            1000,
            (uint)cluster.Monitors.Count,
            cancellation
        );
        return new SecuringStep { NetworkMode = mode, Token = token.ToString() };
    }

    private async Task<string?> TryTlsAsync()
    {
        using AdminClient admin = cluster.ConnectAdmin(onlyTls: true);
        try
        {
            await admin.AuthListAsync(new AuthListRequest(), cancellationToken: cancellation);
            return null;
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Unavailable)
        {
            return "no monitor takes TLS yet: see that this machine's monitor runs, and repeat the command.";
        }
    }

    // Refuses plain text from now on, once nobody speaks it.
    private async Task FinishAsync(string mode, bool confirmed)
    {
        if (new IdentityFolder(cluster.Folder).AllowsPlain)
        {
            if (confirmed && await FindPlainAsync(onlyMonitors: false) is { } cutOff)
            {
                report($"warning: whoever has no identity is cut off. It is {cutOff}");
            }

            await Polling.UntilAsync(() => FindPlainAsync(confirmed), s_patience, report, cancellation);
        }

        using AdminClient admin = cluster.ConnectAdmin(onlyTls: true);
        await admin.NetworkSetAsync(new NetworkSetRequest { Mode = mode }, cancellationToken: cancellation);
    }

    private static bool IsHere(NodeAddress address) =>
        IPAddress.TryParse(address.Host, out IPAddress? ip) && NodeNetwork.IsHere(ip);

    private IEnumerable<string> OwnAddresses() =>
        cluster
            .MonitorAddresses.Where(IsHere)
            .Select(address => address.Host)
            .Union([NodeNetwork.Towards(cluster.Monitors.Select(monitor => monitor.Address))]);

    private async Task<string?> FindPlainAsync(bool onlyMonitors)
    {
        ConnectedDaemons all = await ConnectedDaemons.AskAsync(cluster, onlyTls: true, cancellation);
        IEnumerable<string> others =
        [
            .. all
                .Sessions.Where(session => session.Identity.Length == 0)
                .Select(session => $"{session.Name} on {session.Host}"),
            .. all
                .Osds.Where(osd => osd.Up)
                .Select(osd => $"osd.{osd.Id}")
                .Except(all.Sessions.Select(session => session.Name)),
        ];
        string[] left =
        [
            .. all.Silent.Count > 0 || onlyMonitors
                ? all.Silent.AsEnumerable()
                : others.Distinct().Order(StringComparer.Ordinal),
        ];
        return left.Length == 0
            ? null
            : $"not secure yet: {string.Join(", ", left)}. Each machine needs 'storage cluster secure --token', "
                + "each other client 'storage auth create'.";
    }
}
