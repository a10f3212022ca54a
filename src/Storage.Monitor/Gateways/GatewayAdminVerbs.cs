using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Gateways;

/// <summary>Admin requests that list gateways and forget dead ones.</summary>
internal sealed class GatewayAdminVerbs(MapLeader leader)
{
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Query<GatewayListRequest>("GatewayList", _ => Summarize(leader.Gateways));
        verbs.Change<GatewayRemoveRequest>("GatewayRemove", Remove);
    }

    public static GatewaySummary Summarize(GatewayTracker tracker)
    {
        IReadOnlyList<(GatewayRecord Record, byte Level)> all = tracker.List();
        return new GatewaySummary
        {
            Total = (uint)all.Count,
            Up = Count(GatewayState.Up),
            Down = Count(GatewayState.Down),
            Stopped = Count(GatewayState.Stopped),
            Daemons =
            {
                all.Select(one => new GatewayInfo
                {
                    Name = one.Record.Name,
                    Kind = one.Record.Kind,
                    Host = one.Record.Host,
                    Address = one.Record.Address,
                    State = one.Record.State.ToString().ToLowerInvariant(),
                    SinceUnixMs = one.Record.SinceUnixMilliseconds,
                    Build = one.Record.Build,
                    Level = one.Level,
                    Identity = one.Record.Owner,
                    PortalId = (uint)one.Record.PortalId,
                    Iscsi = one.Record.Portals?.Iscsi ?? "",
                    Nvme = one.Record.Portals?.Nvme ?? "",
                    NvmeDiscovery = one.Record.Portals?.NvmeDiscovery ?? "",
                    PortalProblem = GatewayHealth.PortalProblemOf(one.Record),
                }),
            },
        };

        uint Count(GatewayState state) => (uint)all.Count(one => one.Record.State == state);
    }

    private void Remove(GatewayRemoveRequest request, AdminReplyTo reply) =>
        leader.Change((draft, change) => Remove(draft, change, request.Name), reply);

    private Verdict Remove(MapDraft draft, MapChange change, string name)
    {
        if (!GatewayRecord.IsName(name))
        {
            return change.Refuse(
                RefusalReason.InvalidRequest,
                "a gateway has a name such as nbd.host1:10809; 'storage gateway ls' lists them"
            );
        }

        string key = GatewayRecord.KeyOf(name);
        GatewayRecord[] all = [.. leader.Gateways.List().Select(one => one.Record)];
        switch (GatewayRecord.Decode(name, draft.GetConfiguration(key)) ?? Array.Find(all, one => one.Name == name))
        {
            case null:
                return change.Refuse(
                    RefusalReason.NotFound,
                    $"there is no gateway '{name}'{NearestName.Hint(name, all.Select(one => one.Name))}"
                );
            case { State: GatewayState.Up }:
                return change.Refuse(
                    RefusalReason.NotAllowedNow,
                    $"{name} is up: stop it first. A gateway that has died counts as down after "
                        + $"{leader.Policy.GatewayTimeout.TotalSeconds:0} s"
                );
            default:
                draft.SetConfiguration(key, null);
                draft.Log(EventLevel.Info, draft.Author, $"gateway {name} is forgotten");
                return Verdict.Drafted;
        }
    }
}
