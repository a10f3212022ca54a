using System.Collections.Frozen;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Rpc.Admin;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Says before an admin request, or before daemons are stopped, which clients that would stop. The command and
/// the dashboard pass all their requests through it. It asks who is connected only if the change takes something
/// away, and it never fails.</summary>
/// <param name="admin">Gives the client of the monitors.</param>
/// <param name="listSessions">Lists who is connected to the monitors of a map.</param>
/// <param name="withServices">Runs a function with the services, on their loop.</param>
/// <param name="time">The clock.</param>
public sealed class OutageCheck(
    Func<MonitorClient> admin,
    Func<ClusterMap, CancellationToken, Task<IReadOnlyList<SessionInfo>>> listSessions,
    Func<Func<ClusterServices, Task<string?>>, CancellationToken, Task<string?>> withServices,
    TimeProvider time
)
{
    /// <summary>The methods that change what clients depend on. All others only read, add something, or name those
    /// whom they would cut off in a refusal of their own, and take no time here.</summary>
    public static FrozenSet<string> Judged { get; } =
        FrozenSet.Create(
            StringComparer.Ordinal,
            "AuthCaps",
            "AuthRemove",
            "AuthRetire",
            "BlocklistAdd",
            "ConfigSet",
            "CrushEdit",
            "CrushSet",
            "MaintenanceExit",
            "OsdDown",
            "OsdIn",
            "OsdMove",
            "OsdOut",
            "OsdPurge",
            "OsdReweight",
            "OsdSetDevice",
            "OsdSetFlag",
            "PoolRemove",
            "PoolSet",
            "PoolTierAdd",
            "PoolTierDrain",
            "StretchDisable",
            "StretchEnable"
        );

    /// <summary>Judges a request of the admin API. One that the monitors would refuse stops nobody.</summary>
    public Task<Outage> OfRequestAsync(string method, IMessage request, CancellationToken cancellation) =>
        // Services fence the dead owner of a lock in the course of their own work. A maintenance ends without its host
        // only if that is asked for.
        !Judged.Contains(method)
        || request is BlocklistAddRequest { Kind: BlocklistKind.LockOwner } or MaintenanceExitRequest { Now: false }
            ? Task.FromResult(Outage.None)
            : Outage.FindAsync(
                async (found, patience) =>
                {
                    ClusterFiguresReply figures = await ClusterFigureReader.ReadAsync(admin(), patience);
                    if (await JudgeAsync(() => OutageForecast.OfRequest(figures, method, request), found) is { } made)
                    {
                        await FindCutOffAsync(made.Before, made.After, found, patience);
                    }
                },
                time,
                cancellation
            );

    /// <summary>Judges the stop of running daemons of one machine.</summary>
    /// <param name="daemons">Their addresses by their names, which are like osd.3, mon.a, nbd.0 and s3.0.</param>
    /// <param name="host">The name under which that machine's gateways appear.</param>
    /// <param name="cancellation">Gives up.</param>
    public Task<Outage> OfStopAsync(
        IReadOnlyDictionary<string, string> daemons,
        string host,
        CancellationToken cancellation
    ) =>
        daemons is { Count: 0 }
            ? Task.FromResult(Outage.None)
            : Outage.FindAsync(
                async (found, patience) =>
                {
                    // Daemons are also stopped when the monitors are gone, and then even making their client may wait.
                    MonitorClient client = await CpuWorker.ThreadPool.RunAsync(admin);
                    ClusterFiguresReply figures = await ClusterFigureReader.ReadAsync(client, patience);
                    MonStatusReply monitors = await client.MonStatusAsync(new(), cancellationToken: patience);
                    OutageForecast? made = await JudgeAsync(
                        () => OutageForecast.OfStop(figures, monitors.Quorum, [.. daemons.Keys]),
                        found
                    );
                    await FindDamagedAsync(client, daemons.ContainsKey, found, patience);
                    await FindGatewayClientsAsync(made!.Before, daemons, host, found, patience);
                },
                time,
                cancellation
            );

    /// <summary>Judges the stop of daemons of any host.</summary>
    /// <param name="daemons">Those that would stop, if they run.</param>
    /// <param name="cancellation">Gives up.</param>
    public Task<Outage> OfStopAsync(HostDaemons daemons, CancellationToken cancellation)
    {
        GatewayRecord[] gateways = [.. daemons.Gateways.Where(gateway => gateway.State == GatewayState.Up)];
        return OfStopAsync(
            (daemons with { Gateways = gateways }).Names.ToDictionary(
                name => name,
                name => Array.Find(gateways, gateway => gateway.Name == name)?.Address ?? ""
            ),
            gateways.FirstOrDefault()?.Host ?? "",
            cancellation
        );
    }

    /// <summary>Names those of some daemons that may not start again after a stop.</summary>
    /// <param name="isStopped">Takes a name such as osd.3 or mon.a.</param>
    /// <param name="cancellation">Gives up.</param>
    public Task<Outage> OfRestartAsync(Predicate<string> isStopped, CancellationToken cancellation) =>
        Outage.FindAsync(
            (found, patience) => FindDamagedAsync(admin(), isStopped, found, patience),
            time,
            cancellation
        );

    /// <summary>Names the guests that the stop of all daemons would leave waiting, and the daemons that may not start
    /// again.</summary>
    public Task<Outage> OfShutdownAsync(CancellationToken cancellation) =>
        Outage.FindAsync(
            async (found, patience) =>
            {
                MonitorClient client = await CpuWorker.ThreadPool.RunAsync(admin);
                await FindDamagedAsync(client, _ => true, found, patience);
                ClusterFiguresReply figures = await ClusterFigureReader.ReadAsync(client, patience);
                if (await NameGuestsAsync(ClusterMap.Decode(figures.Map.Span), patience) is { } guests)
                {
                    found($"guests would wait until the cluster is back: {guests}");
                }
            },
            time,
            cancellation
        );

    /// <summary>Names the first few clients that have a volume open; null if there are none.</summary>
    public Task<string?> NameGuestsAsync(ClusterMap map, CancellationToken cancellation) =>
        NameOpenersAsync(
            [.. map.VisiblePools],
            static (_, opener) => opener.ClientCount > 0,
            cancellation,
            static (use, name) => use.Ending(name)
        );

    /// <summary>Names the first few clients that reach a volume only through some gateways; null if there are none.
    /// </summary>
    public Task<string?> NameGuestsWithoutOtherPathAsync(
        ClusterMap map,
        IReadOnlyList<GatewayRecord> gateways,
        CancellationToken cancellation
    )
    {
        GatewayRecord[] all = [.. GatewayRecord.AllOf(map)],
            stopped = [.. gateways.Where(gateway => gateway is { Kind: "nbd", State: GatewayState.Up })];
        GatewayRecord[] lost = [.. stopped, .. all.Where(gateway => gateway.State != GatewayState.Up)];
        return NameOpenersAsync(
            stopped.Length == 0 ? [] : [.. map.VisiblePools],
            (volume, opener) =>
                IsOfAny(opener, stopped)
                && !opener.HasAllHostsIn(volume.Openers.All.Where(other => !IsOfAny(other, lost))),
            cancellation,
            static (use, _) => use.WithoutGateway
        );

        // Volumes know a gateway as "nbd at HOST, IP:PORT".
        static bool IsOfAny(Volumes.VolumeOpener opener, GatewayRecord[] some) =>
            some.Any(gateway =>
                opener.Gateway.Contains($" at {gateway.Host}, ", StringComparison.Ordinal)
                && opener.Gateway.EndsWith(":" + gateway.Address.Split(':')[^1], StringComparison.Ordinal)
            );
    }

    // Placing the PGs of a large cluster takes long, and must not keep the caller from giving up.
    private static Task<OutageForecast?> JudgeAsync(Func<OutageForecast?> make, Action<string> found) =>
        CpuWorker.ThreadPool.RunAsync(() =>
        {
            OutageForecast? forecast = make();
            forecast?.Describe().ToList().ForEach(found);
            return forecast;
        });

    // Each line of these checks begins with the daemon's name.
    private static async Task FindDamagedAsync(
        MonitorClient client,
        Predicate<string> isStopped,
        Action<string> found,
        CancellationToken cancellation
    )
    {
        HealthReply health = await client.HealthAsync(new() { Detail = true }, cancellationToken: cancellation);
        string[] damaged =
        [
            .. from check in health.Checks
            where check.Code == HealthCodes.OsdStoreDamaged.Name || check.Code == HealthCodes.MonStoreDamaged.Name
            from line in check.Detail
            let name = line.Split(' ', ':')[0]
            where isStopped(name)
            select name,
        ];
        if (damaged.Length > 0)
        {
            found($"{string.Join(", ", damaged)} may not start again, because of damaged files (see 'storage health')");
        }
    }

    private static int CountS3Gateways(ClusterMap map) =>
        GatewayRecord.AllOf(map).Count(gateway => gateway is { Kind: "s3", State: GatewayState.Up });

    private async Task FindCutOffAsync(
        ClusterMap before,
        ClusterMap after,
        Action<string> found,
        CancellationToken cancellation
    )
    {
        LostRights[] losses = [.. LostRights.Between(before, after)];
        IReadOnlyList<SessionInfo> sessions = losses.Length > 0 ? await listSessions(before, cancellation) : [];
        foreach (LostRights loss in losses)
        {
            // Programs and daemons are connected to a monitor, and guests to a gateway.
            string? users = OpenVolumes.Join([
                .. sessions
                    .Where(session => session.Identity == loss.Identity)
                    .Select(session => $"{session.Name} on {session.Host} uses it")
                    .Distinct(),
            ])
                ?? await NameOpenersAsync(
                    loss.Pools,
                    (_, opener) => opener.ClientNames.Any(names => names.Contains(loss.Identity)),
                    cancellation
                );
            if (users is not null)
            {
                found($"the identity {loss.Identity} {loss.What}: {users}");
            }
        }

        foreach (PoolInfo pool in before.VisiblePools)
        {
            PoolInfo? next = after.FindPool(pool.Id);
            bool isGone = next?.Name != pool.Name;
            if (ProtectedPools.IsOfS3(pool) && (isGone || !ProtectedPools.IsOfS3(next!)) && CountS3Gateways(before) > 0)
            {
                found($"S3 clients may no longer reach their objects in pool {pool.Name}");
            }
            else if (isGone && await NameOpenersAsync([pool], (_, _) => true, cancellation) is { } users)
            {
                found($"clients would {(next is null ? "lose" : "no longer find")} pool {pool.Name}: {users}");
            }
        }
    }

    private async Task FindGatewayClientsAsync(
        ClusterMap map,
        IReadOnlyDictionary<string, string> daemons,
        string host,
        Action<string> found,
        CancellationToken cancellation
    )
    {
        int s3 = daemons.Keys.Count(name => name.StartsWith("s3.", StringComparison.Ordinal));
        if (s3 > 0 && s3 >= CountS3Gateways(map))
        {
            found("no S3 gateway would be left, so all requests of S3 clients would fail");
        }

        string? users = await NameGuestsWithoutOtherPathAsync(
            map,
            [
                .. from daemon in daemons
                where daemon.Key.StartsWith("nbd.", StringComparison.Ordinal)
                select new GatewayRecord($"nbd.{host}", host, daemon.Value, ""),
            ],
            cancellation
        );
        if (users is not null)
        {
            found($"guests without a path through another gateway would wait: {users}");
        }
    }

    private Task<string?> NameOpenersAsync(
        PoolInfo[] pools,
        Func<Block.VolumeInfo, Volumes.VolumeOpener, bool> isHit,
        CancellationToken cancellation,
        Func<Volumes.VolumeUse, Block.VolumeName, string>? remark = null
    ) =>
        pools.Length == 0
            ? Task.FromResult<string?>(null)
            : withServices(
                services => OpenVolumes.NameAsync(services.Context.Store, pools, isHit, cancellation, remark),
                cancellation
            );
}
