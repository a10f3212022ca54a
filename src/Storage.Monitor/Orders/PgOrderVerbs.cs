using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Orders;

/// <summary>The methods of the admin API that a PG's primary carries out.</summary>
internal sealed class PgOrderVerbs(MonitorContext context, OsdRequests requests, StoreScrubOrders stores)
{
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Query<PgQueryRequest>("PgQuery", QueryGroup);
        verbs.Order<PgScrubRequest>("PgScrub", OrderScrubs);
        verbs.Order<PgQueryRequest>("PgListInconsistent", ListInconsistent);
        verbs.Order<PgMarkUnfoundLostRequest>("PgMarkUnfoundLost", GiveUpUnfound);
    }

    private void QueryGroup(PgQueryRequest request, AdminReplyTo reply)
    {
        PgId group = ParseGroup(request.Pgid);
        if (context.Map!.FindOsd(PrimaryOf(group)) is not { IsUp: true } primary)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"PG {group} has no primary that is up: none of its OSDs is"
            );
        }

        requests.Query(primary, group, (refusal, json) => reply(refusal, new PgQueryReply { Json = json }));
    }

    private void ListInconsistent(PgQueryRequest request, AdminReplyTo reply)
    {
        PgId group = ParseGroup(request.Pgid);
        requests.Order(PrimaryOf(group), group, PgCommand.ListInconsistent, 0, (refusal, text) =>
            reply(refusal, new PgQueryReply { Json = text })
        );
    }

    private void OrderScrubs(PgScrubRequest request, AdminReplyTo reply)
    {
        PgCommand command = request.Kind switch
        {
            ScrubKind.Unspecified or ScrubKind.Shallow => PgCommand.Scrub,
            ScrubKind.Deep => PgCommand.DeepScrub,
            ScrubKind.Repair => PgCommand.Repair,
            ScrubKind.Stores or ScrubKind.StoresUnderWay => PgCommand.ScrubStore,
            _ => throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"there is no kind of scrub {(int)request.Kind}"
            ),
        };
        if (request.Pgids.Count == 0 && request.Osds.Count == 0 && request.Pool.Length == 0 && !request.All)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "name PGs, OSDs or a pool, or say all");
        }

        int argument = request.HasTrustedOsd ? request.TrustedOsd : -1;
        bool isOneGroup =
            request.Pgids.Count == 1 && request.Osds.Count == 0 && request.Pool.Length == 0 && !request.All;
        if (argument >= 0 && (command != PgCommand.Repair || !isOneGroup))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "whose copies to trust can be said only for the repair of a single PG"
            );
        }

        var groups = new SortedSet<PgId>(request.Pgids.Select(ParseGroup));
        foreach (int osd in request.Osds)
        {
            if (context.Map!.FindOsd(new OsdId(osd)) is null)
            {
                throw new RefusedException(RefusalReason.NotFound, $"there is no osd.{osd}");
            }
        }

        long[] pools = request.Pool.Length == 0 ? [] : Tiers.TierNames.FindStores(context.Map!, request.Pool);
        foreach (Cluster.PoolInfo info in context.Map!.WithoutTrash.Pools)
        {
            for (
                uint seed = 0;
                seed < (uint)info.PgCount && (request.All || request.Osds.Count > 0 || pools.Contains(info.Id));
                seed++
            )
            {
                var group = new PgId(info.Id, seed);
                if (
                    request.All
                    || pools.Contains(info.Id)
                    || request.Osds.Contains(context.Map.Locate(group).Primary.Value)
                )
                {
                    groups.Add(group);
                }
            }
        }

        if (command == PgCommand.ScrubStore)
        {
            stores.Order(groups, anew: request.Kind == ScrubKind.Stores, pending => reply(Refusal.None, pending));
            return;
        }

        // Not for a single PG: a proof orders its scrubs one by one, and has each store checked once.
        if (command != PgCommand.Scrub && !isOneGroup)
        {
            stores.Order(groups, anew: true, _ => { });
        }

        var result = new PgScrubReply();
        int open = groups.Count;
        if (open == 0)
        {
            reply(Refusal.None, result);
        }

        if (
            argument >= 0
            && groups.FirstOrDefault(group => !context.Map.Locate(group).Acting.Contains(new OsdId(argument)))
                is { Pool: > 0 } stranger
        )
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"osd.{argument} holds no copy of pg {stranger}, which is on "
                    + $"{string.Join(", ", context.Map.Locate(stranger).Acting)}"
            );
        }

        foreach (PgId group in groups)
        {
            OsdId primary = context.Map.Locate(group).Primary;
            requests.Order(primary, group, command, argument, (refusal, _) =>
            {
                if (refusal.IsNone)
                {
                    result.Instructed.Add(group.ToString());
                }
                else
                {
                    result.Failures.Add($"{group}: {refusal.Message}");
                }

                if (--open == 0)
                {
                    reply(groups.Count == 1 ? refusal : Refusal.None, result);
                }
            });
        }
    }

    private void GiveUpUnfound(PgMarkUnfoundLostRequest request, AdminReplyTo reply)
    {
        PgCommand command = request.Mode switch
        {
            UnfoundMode.Revert => PgCommand.RevertUnfound,
            UnfoundMode.Delete => PgCommand.DeleteUnfound,
            UnfoundMode.EndInventory => PgCommand.EndInventory,
            _ => throw new RefusedException(
                RefusalReason.InvalidRequest,
                "say what becomes of the objects: revert or delete"
            ),
        };
        PgId group = ParseGroup(request.Pgid);
        if (!request.Confirmed)
        {
            PgStatistics? report = context
                .Leader.Statistics.Views(context.Map!, context.Loop.Now, context.Leader.Policy.StaleAfter)
                .Where(view => view.Group == group)
                .Select(view => view.Report)
                .FirstOrDefault();
            RefusedException.ThrowUnless(
                report?.LostLog.Stage != LostLogStage.Undecided,
                $"pg {group} went on from an older copy. With revert, volumes show its older data; with delete, all "
                    + "their data in this PG is lost until it is written again; confirm (--yes-i-really-mean-it)"
            );
            long unfound = report?.UnfoundObjects ?? 0;
            RefusedException.ThrowUnless(
                unfound > 0 || report is not { OutdatedObjects: > 0 },
                $"objects of pg {group} lack acknowledged writes. With revert they stay as they are, and 'storage lost "
                    + "ls' no longer names them; confirm (--yes-i-really-mean-it)"
            );
            RefusedException.ThrowUnless(
                unfound > 0
                    || command != PgCommand.DeleteUnfound
                    || Tiers.DrainStalls.Find(context.Map!, context.Leader.Statistics, group).Obstacle
                        != DrainObstacle.Disputed,
                $"objects of pg {group} exist in two tiers. This keeps what clients read now, and drops the other "
                    + "copies for good, with the data from before the loss; confirm (--yes-i-really-mean-it)"
            );
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"this gives up acknowledged writes for good: {unfound} objects of pg {group} have no known copy of "
                    + "their newest version. Their sound blocks are kept. Those without any "
                    + (
                        request.Mode == UnfoundMode.Revert
                            ? "go back to an older one, or away where there is none. "
                            : "are removed. "
                    )
                    + $"'pg query {group}' names them and the OSDs that may have them: start those; else confirm "
                    + "(--yes-i-really-mean-it)"
            );
        }

        requests.Order(PrimaryOf(group), group, command, unchecked((int)request.InventorySince), (refusal, text) =>
            reply(
                refusal,
                new ChangeReply
                {
                    Epoch = context.State.Epoch.Value,
                    Changed = true,
                    Message = text,
                }
            )
        );
    }

    private PgId ParseGroup(string text) =>
        !PgId.TryParse(text, out PgId group)
            ? throw new RefusedException(RefusalReason.InvalidRequest, $"'{text}' is no PG (as in 1.2a)")
        : !context.Map!.Contains(group) ? throw new RefusedException(RefusalReason.NotFound, $"there is no PG {group}")
        : group;

    private OsdId PrimaryOf(PgId group) => context.Map!.Locate(group).Primary;
}
