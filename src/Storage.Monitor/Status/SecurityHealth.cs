using System.Net;
using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>Health checks of connections and certificates.</summary>
internal static class SecurityHealth
{
    public static void Judge(List<HealthFinding> findings, ClusterMap map, QuorumView quorum)
    {
        AuthorityProgress.Judge(findings, map, quorum.Mirrors);
        HealthReport.Add(
            findings,
            HealthCodes.NetworkInsecure,
            "whoever reaches some ports can read and destroy data",
            [.. Unguarded(map), .. quorum.Exposed.Select(name => $"{name} serves plain text (--insecure-network)")],
            map.Security.IsEnforced
                ? "give its clients identities, then start it without that option"
                : "run 'storage cluster secure', then 'storage cluster secure --finish'"
        );

        // New settings are refused for such pools; those of earlier releases keep working.
        HealthReport.Add(
            findings,
            HealthCodes.PoolUnprotected,
            "identities with the capability 'objects' or 'volumes' may reach the objects of S3 users",
            [
                .. ProtectedPools
                    .ClassPools(map)
                    .Where(name => map.FindPool(name) is { } pool && !ProtectedPools.IsOfS3(pool))
                    .Select(name => $"pool '{name}' has a storage class, but not the application 'object'"),
            ],
            "run 'storage pool set POOL application object'"
        );

        // Renewal begins at half life. A client whose certificate has ended rests, and renews it when it is used again.
        IEnumerable<Entity> all = map.Security.Entities.Values;
        string[] ending =
        [
            .. all.Where(entity => Left(entity) > TimeSpan.Zero && Left(entity) < entity.Lifetime / 4).Select(Describe),
        ];
        string[] ended =
        [
            .. all.Where(entity => Left(entity) <= TimeSpan.Zero && entity.Rights.Role != EntityRole.Client)
                .Select(Describe),
        ];
        const string Remedy =
            "run 'storage auth renew' where it is used, or 'storage auth rm NAME' if it is not any more";
        HealthReport.Add(
            findings,
            HealthCodes.CertificateExpiring,
            $"{ending.Length} certificate(s) end soon and were not renewed",
            ending,
            Remedy
        );
        HealthReport.Add(
            findings,
            HealthCodes.CertificateExpired,
            $"{ended.Length} node(s) or daemon(s) can make no new connections",
            ended,
            Remedy
        );

        TimeSpan Left(Entity entity) => TimeSpan.FromMilliseconds(entity.Expires - quorum.UnixMilliseconds);
    }

    private static string Describe(Entity entity) =>
        $"the certificate of {entity.Name} is valid until {DateTimeOffset.FromUnixTimeMilliseconds(entity.Expires):u}";

    private static IEnumerable<string> Unguarded(ClusterMap map) =>
        map.Security.IsEnforced
            ? []
            : map
                .Monitors.Select(monitor => (Name: "mon." + monitor.Name, monitor.Address))
                .Concat(map.Osds.Select(osd => (Name: osd.Id.ToString(), osd.Address)))
                .Where(daemon =>
                    IPAddress.TryParse(daemon.Address.Host, out IPAddress? ip)
                    && (!IPAddress.IsLoopback(ip) || map.Security.Mode == NetworkMode.Mixed)
                )
                .Select(daemon => $"{daemon.Name} at {daemon.Address} takes plain text");
}
