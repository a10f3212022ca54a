using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Client;

/// <summary>The monitors' admin API at the addresses that the map names, which change as monitors come and go. Used on
/// the client's loop, once there is a map.</summary>
[Experimental(NoPromise.Id)]
public sealed class MapAdmin(IObjectClient client, IdentityFolder? identity) : IDisposable
{
    private readonly List<AdminClient> _clients = []; // earlier ones may still have calls under way
    private IReadOnlyList<string> _addresses = [];
    private (Credentials?, bool?) _madeWith;

    /// <summary>A client for the monitors of the newest map.</summary>
    public AdminClient Client
    {
        get
        {
            lock (_clients)
            {
                string[] now = [.. client.Map!.Monitors.Select(monitor => monitor.AdminAddress.ToString())];
                if (
                    _clients.Count == 0
                    || !now.SequenceEqual(_addresses)
                    || _madeWith != (identity?.Current, identity?.AllowsPlain)
                )
                {
                    _addresses = now;
                    _madeWith = (identity?.Current, identity?.AllowsPlain);
                    _clients.Add(Connect(now, identity, new AdminClientOptions { Fsid = client.Map.Fsid }));
                }

                return _clients[^1];
            }
        }
    }

    /// <summary>Makes a client that speaks TLS if there is an identity, and plain text while that is allowed.</summary>
    /// <param name="addresses">HOST:PORT of monitors.</param>
    /// <param name="identity">The caller's; null for none.</param>
    /// <param name="options">Other settings.</param>
    /// <param name="onlyTls">The call depends on who makes it.</param>
    public static AdminClient Connect(
        IEnumerable<string> addresses,
        IdentityFolder? identity,
        AdminClientOptions? options = null,
        bool onlyTls = false
    ) =>
        identity?.Current is not { } own
            ? new AdminClient(addresses, options)
            : new AdminClient(
                addresses.SelectMany<string, string>(address =>
                    identity.AllowsPlain && !onlyTls ? ["https://" + address, address] : ["https://" + address]
                ),
                (options ?? new AdminClientOptions()) with
                {
                    Tls = own.Trust.ToMonitors(() => identity.Current),
                }
            );

    /// <summary>Closes all clients that it has given out.</summary>
    public void Dispose() => _clients.ForEach(client => client.Dispose());
}
