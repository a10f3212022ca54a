using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Maintenance;

/// <summary>The admin methods for the maintenance and the drain of a host, and for a shutdown.</summary>
internal sealed class MaintenanceVerbs(MapLeader leader, Func<QuorumView> quorum, Func<TimeSpan> clock)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<MaintenanceEnterRequest>("MaintenanceEnter", (request, reply) =>
        {
            Principal? asker = leader.Origin?.Caller?.Principal;
            Change(reply, draft => Enter(draft, request, asker));
        });
        verbs.Change<MaintenanceExitRequest>("MaintenanceExit", (request, reply) =>
            Change(reply, draft => Exit(draft, request))
        );
        verbs.Change<NodeDrainRequest>("NodeDrain", (request, reply) => Change(reply, draft =>
            {
                RequireHost(draft.Base, request.Name);
                RefuseRenamed(draft.Base, request.Name);
                return HostDrains.Change(draft, request);
            }));
        verbs.Order<ShutdownBeginRequest>("ShutdownBegin", (_, reply) =>
        {
            leader.ShutsDownUntil = clock() + TimeSpan.FromMinutes(2);
            leader.Log(EventLevel.Info, "the cluster is being shut down");
            reply(Refusal.None, new ChangeReply { Changed = true });
        });
    }

    private static void RequireHost(ClusterMap map, string host)
    {
        // It suggests no other name: whoever repeats a removal must not be led to the next host.
        if (!HostDaemons.HostsOf(map).Contains(host))
        {
            throw new RefusedException(
                RefusalReason.NotFound,
                $"there is no host '{host}'; 'storage node ls' lists them"
            );
        }
    }

    // Its OSDs would be neither judged nor stopped, and the command would say that the machine can be switched off.
    private static void RefuseRenamed(ClusterMap map, string host)
    {
        string? bucket = map
            .Osds.Where(osd =>
                osd.IsUp && map.Security.Entities.GetValueOrDefault($"{osd.Id}")?.Node == Entity.NodePrefix + host
            )
            .Select(osd => map.Crush.GetFailureDomain(osd.Id.Value, "host"))
            .FirstOrDefault(other => other is not null && other != host);
        if (bucket is not null && HostDaemons.Of(map, host).Osds.Count == 0)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"the OSDs of node {host} are in the host {bucket} of the CRUSH map: name that host, or run 'storage "
                    + $"crush rename-bucket {bucket} {host}' first"
            );
        }
    }

    // These changes are judged by the committed map and its reports, so an epoch has only one of them.
    private void Change(AdminReplyTo reply, Func<MapDraft, (Verdict Verdict, string Text)> work)
    {
        string text = "";
        leader.Change(
            (draft, _) =>
            {
                if (draft.ChangedConfiguration.Any(HostMaintenance.IsKey) || draft.Crush != draft.Base.Crush)
                {
                    return Verdict.Again;
                }

                (Verdict verdict, text) = work(draft);
                if (verdict == Verdict.Drafted)
                {
                    draft.Log(EventLevel.Info, draft.Author, text);
                }

                return verdict;
            },
            reply,
            () => text
        );
    }

    private PgView[] Views(ClusterMap map) =>
        [.. leader.Statistics.Views(map.WithoutTrash, clock(), leader.Policy.StaleAfter)];

    // A host that is in maintenance already is judged again, since its daemons may run and be about to stop.
    private (Verdict, string) Enter(MapDraft draft, MaintenanceEnterRequest request, Principal? asker)
    {
        (ClusterMap map, string host) = (draft.Base, request.Name);
        if (map.Level < FormatLevel.Maintenance)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                "older monitors would not hold back healing for a host: run 'storage upgrade finish' first"
            );
        }

        RequireHost(map, host);
        RefuseRenamed(map, host);
        var forecast = new MaintenanceForecast(map, Views(map), quorum(), host);
        PoolInfo[] lowered = request.LowerMinSize ? forecast.Lowerable : [];
        if (!request.LetClientsWait && forecast.FindHarm(lowered) is { } harm)
        {
            throw new RefusedException(RefusalReason.NotAllowedNow, forecast.Explain(harm, draft, asker));
        }

        bool isNew = draft.GetConfiguration(HostMaintenance.KeyOf(host)) is null;
        if (isNew)
        {
            draft.SetConfiguration(HostMaintenance.KeyOf(host), Text(draft.UnixMilliseconds));
        }

        foreach (PoolInfo pool in lowered.Select(pool => draft.FindPool(pool.Id)).OfType<PoolInfo>())
        {
            string key = HostMaintenance.KeyOf(pool.Id);
            draft.SetConfiguration(key, draft.GetConfiguration(key) ?? Text(pool.MinSize));
            draft.Set(pool with { MinSize = pool.MinSizeToRead });
        }

        return (
            isNew || lowered.Length > 0 ? Verdict.Drafted : Verdict.NoChange,
            $"{host} is in maintenance"
                + (lowered.Length > 0 ? $"; writes to {forecast.NamesOf(lowered)} need no spare shard meanwhile" : "")
        );

        static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
    }

    private (Verdict, string) Exit(MapDraft draft, MaintenanceExitRequest request)
    {
        (ClusterMap map, string host) = (draft.Base, request.Name);
        if (draft.GetConfiguration(HostMaintenance.KeyOf(host)) is null)
        {
            RequireHost(map, host);
            return (Verdict.NoChange, $"{host} is not in maintenance");
        }

        if (!request.Now && new MaintenanceForecast(map, Views(map), quorum(), host).FindUnready() is { } unready)
        {
            throw new RefusedException(RefusalReason.NotAllowedNow, unready);
        }

        draft.SetConfiguration(HostMaintenance.KeyOf(host), null);
        string text = $"the maintenance of {host} has ended";
        foreach (
            (long id, int before) in HostMaintenance.HostsOf(map).Count() > 1 ? [] : HostMaintenance.LoweredPoolsOf(map)
        )
        {
            draft.SetConfiguration(HostMaintenance.KeyOf(id), null);

            // A value that an operator has set meanwhile stays.
            if (draft.FindPool(id) is { } pool && pool.MinSize == pool.MinSizeToRead && before <= pool.Size)
            {
                draft.Set(pool with { MinSize = before });
                text += $"; pool {Tiers.TierNames.LabelOf(map, pool)} has min_size {before} again";
            }
        }

        return (Verdict.Drafted, text);
    }
}
