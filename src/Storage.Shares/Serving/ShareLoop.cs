using Storage.Cluster;
using Storage.Files;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;

namespace Storage.Shares;

/// <summary>The shares and connections on one of a gateway's loops.</summary>
public sealed class ShareLoop : IDisposable
{
    private const int MostConnections = 8192;
    private const int MostOfShare = 2048;

    private static readonly TimeSpan s_betweenDials = TimeSpan.FromMilliseconds(200);

    private readonly Dictionary<Guid, ShareHost> _hosts = [];
    private readonly ShareContext _context;

    internal ShareLoop(ShareServer server, GatewayLoop loop, ShareLoop? first)
    {
        (Server, Loop, Core) = (server, loop.Thread.Loop, loop.Core);
        Table = first?.Table.CreateFor(Loop) ?? new(Loop, MostConnections, StallPeriod);
        _context = new(Core, new PageCache(), server.Memory, server.Problems, () => Lease)
        {
            Log = Options.Log,
            LookUpGroups = Options.LookUpGroups,
        };
    }

    /// <summary>The event loop.</summary>
    public ReactorLoop Loop { get; }

    /// <summary>The loop's volumes.</summary>
    public GatewayCore Core { get; }

    /// <summary>The time between two checks whether a client stands still.</summary>
    internal static TimeSpan StallPeriod => TimeSpan.FromSeconds(30);

    /// <summary>The lease of NFS 4, by the newest map.</summary>
    internal TimeSpan Lease => KnownSettings.ShareLease.In(Core.Store.Client.Map);

    internal ShareServer Server { get; }

    internal ShareServerOptions Options => Server.Options;

    internal ConnectionTable<ShareConnection> Table { get; }

    /// <summary>The calls since the start.</summary>
    internal long Calls { get; set; }

    /// <summary>Ends all connections at once.</summary>
    public void Dispose() => Table.Close(connection => connection.Close());

    /// <summary>The host of a share whose home this loop is; null if it has too many connections.</summary>
    internal ShareHost? TryGetHost(Guid share)
    {
        if (!_hosts.TryGetValue(share, out ShareHost? host))
        {
            VolumeHome? home = Core.Loop?.All.Claim(share);
            _hosts.Add(share, host = new ShareHost(_context, share));
            host.Ended += () =>
            {
                _hosts.Remove(share);
                home?.Dispose();
            };
        }

        return host.Connections < MostOfShare ? host : null;
    }

    /// <summary>Connects a handler to the gateway that holds a share, for as long as that is wanted. A client that is
    /// disconnected twice in a row waits seconds before it tries again. So it stays connected while the holder is dead,
    /// until the holder is back or another gateway has the lock.</summary>
    internal async Task DialAsync(string holder, RelayRequest grant, IStreamHandler handler, Func<bool> isWanted)
    {
        for (bool isFirst = true; isWanted(); isFirst = false)
        {
            try
            {
                await Options.Dial(this, holder, grant with { Hops = grant.Hops + 1 }, handler);
                return;
            }
            catch (IOException e)
            {
                if (isFirst)
                {
                    Options.ConnectionFailed(grant.Host, $"it waits for {holder}, which has its share: {e.Message}");
                }

                await Task.Delay(s_betweenDials, Loop.TimeProvider);
            }
        }
    }

    /// <summary>Ends what the newest map no longer allows.</summary>
    internal async Task FollowAsync(ClusterMap newest)
    {
        ClusterMap map = await Core.Store.Client.WaitForMapAsync(newest.Epoch);
        Array.ForEach(Table.ToArray(), connection => connection.FollowRights());
        await Task.WhenAll(
            _hosts.Where(one => ShareRecord.Find(map, one.Key) is null).ToList().Select(one => one.Value.StopAsync())
        );
    }

    internal async Task<bool> StopAsync()
    {
        await Task.WhenAll(_hosts.Values.ToList().Select(host => host.StopAsync()));
        return true;
    }

    internal void WriteMetrics(MetricPage page)
    {
        ShareTenure[] owned = [.. _hosts.Values.Select(host => host.Tenure).OfType<ShareTenure>()];
        page.Gauge("storage_nfs_shares", "Shares that have clients here")
            .Add(owned.Length, ("state", "served"))
            .Add(_hosts.Values.Count(host => host.IsRelaying), ("state", "relayed"));
        page.Gauge("storage_nfs_shares_in_grace", "Served shares that wait for clients to reclaim")
            .Add(owned.Count(one => one.Server.IsInGrace));
        page.Gauge("storage_nfs_connections", "Clients and relays").Add(Table.Count);
        page.Gauge("storage_nfs_leases", "Clients of NFS 4 of the served shares")
            .Add(owned.Sum(one => one.Server.Clients));
        page.Counter("storage_nfs_calls_total", "Calls that were served, and not relayed").Add(Calls);
        page.Gauge("storage_nfs_cache_bytes", "Pages of the shares' trees in memory").Add(_context.Cache.Bytes);
    }
}
