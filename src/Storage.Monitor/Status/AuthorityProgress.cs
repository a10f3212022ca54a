using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>Tells who has not followed the newest step of the authority's replacement, and what to do next.</summary>
internal static class AuthorityProgress
{
    /// <summary>What is left to do when the cluster has dropped an authority.</summary>
    public const string LastRound =
        "run 'storage auth renew' for each client's folder, then restart or migrate guests that use NBD with TLS, and "
        + "give the new ca-cert.pem to S3 clients and browsers";

    /// <summary>Somebody whom the next step would cut off.</summary>
    /// <param name="Name">An identity, or a peer of mirrors.</param>
    /// <param name="Reason">Completes a sentence that begins with the name.</param>
    /// <param name="RunsMonitor">The quorum counts on it.</param>
    public sealed record Dependent(string Name, string Reason, bool RunsMonitor = false)
    {
        public override string ToString() => $"{Name} {Reason}";
    }

    public static Dependent[] FindDependents(
        ClusterSecurity security,
        ClusterMap map,
        IEnumerable<MonitorInfo> monitors,
        MirrorHealth? mirrors
    )
    {
        (uint step, AuthorityPhase phase) = (security.Replacement.Step, security.Replacement.Phase);
        string lack = phase switch
        {
            AuthorityPhase.Trusting => "does not trust the new authority yet",
            AuthorityPhase.Issuing => "has no certificate of the new authority yet",
            _ => "may still trust an authority that was dropped",
        };
        HashSet<string> monitorHosts = [.. monitors.Select(monitor => monitor.Address.Host)];

        // Only the holder of the newest key confirms, so nothing is known about the holder of an older key.
        IEnumerable<Dependent> identities =
            from entity in security.Entities.Values
            let isBehind = entity.AuthorityStep < step
            where !entity.HasPassword && (isBehind || (phase != AuthorityPhase.Settled && entity.Keys.Count > 1))
            select new Dependent(
                entity.Name,
                isBehind ? lack : $"has two keys ('storage auth rotate {entity.Name} --finish' ends the older one)",
                entity.Rights.Role == EntityRole.Monitor && entity.Addresses.Any(monitorHosts.Contains)
            );

        // Peers prove themselves by a secret, so they only have to trust the new authority.
        return [.. identities, .. phase == AuthorityPhase.Trusting ? FindPeers(map, mirrors, step, lack) : []];
    }

    /// <summary>What the operator does next; empty if nothing is left.</summary>
    public static string Advise(AuthorityPhase phase, bool isWaiting) =>
        phase switch
        {
            AuthorityPhase.Settled when isWaiting => LastRound
                + "; 'storage auth rm NAME' withdraws an identity that is not used any more",
            _ when isWaiting => "start the daemons that are down, and run 'storage auth renew' where the other "
                + "identities are used; 'storage auth rm NAME' withdraws one that is not used any more",
            AuthorityPhase.Trusting => "give the new ca-cert.pem to S3 clients, restart or migrate guests that use "
                + "NBD with TLS, then run 'storage authority switch'",
            AuthorityPhase.Issuing =>
                "restart or migrate guests that use NBD with TLS, then run 'storage authority finish'",
            _ => "",
        };

    public static void Judge(List<HealthFinding> findings, ClusterMap map, MirrorHealth? mirrors)
    {
        AuthorityPhase phase = map.Security.Replacement.Phase;
        if (map.Security.Replacement.Step == 0)
        {
            return;
        }

        string[] waiting = [.. FindDependents(map.Security, map, map.Monitors, mirrors).Select(one => one.ToString())];
        if (phase == AuthorityPhase.Settled)
        {
            HealthReport.Add(
                findings,
                HealthCodes.AuthorityStillTrusted,
                $"{waiting.Length} {(waiting.Length == 1 ? "identity" : "identities")} "
                    + "may still trust a dropped authority",
                waiting,
                Advise(phase, isWaiting: true)
            );
            return;
        }

        HealthReport.Add(
            findings,
            HealthCodes.AuthorityReplacing,
            $"the authority is being replaced: step {(int)phase} of 3 is taken",
            waiting.Length > 0 ? waiting : ["all identities have followed, but the old authority is still trusted"],
            Advise(phase, waiting.Length > 0)
        );
    }

    private static IEnumerable<Dependent> FindPeers(ClusterMap map, MirrorHealth? mirrors, uint step, string lack) =>
        !map.VisiblePools.Any(pool => pool.Application == PoolInfo.MirrorApplication) ? []
        : mirrors?.PeerSteps is not { } peers ? [new Dependent("the peers of mirrors", "have not been asked yet")]
        : peers.Where(peer => peer.Step < step).Select(peer => new Dependent($"peer {peer.Name}", lack));
}
