using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin method that plans moves of PGs and primaries from busy OSDs to idle ones, and makes them.
/// </summary>
internal sealed class BalanceVerb(MapLeader leader, Func<TimeSpan> clock)
{
    private const int MostMovesAtOnce = 10_000;

    /// <summary>Adds the method.</summary>
    public void AddTo(AdminVerbs verbs) => verbs.Change<BalanceRequest>("Balance", Balance);

    private void Balance(BalanceRequest request, AdminReplyTo reply)
    {
        int most = request.MostMoves == 0 ? MostMovesAtOnce : (int)Math.Min(request.MostMoves, MostMovesAtOnce);
        UpmapPlan? plan = null;
        if (!request.Execute)
        {
            Cluster.ClusterMap map = leader.Map!;
            reply(Refusal.None, Describe(UpmapBalancer.Plan(map, most), map.Epoch, executed: false));
            return;
        }

        leader.Request(
            new MapChange(
                (draft, change) =>
                {
                    if ((draft.Flags & ClusterFlags.NoRebalance) != 0)
                    {
                        return change.Refuse(RefusalReason.NotAllowedNow, "flag norebalance is set: unset it first");
                    }

                    plan = UpmapBalancer.Plan(draft.Base, most);
                    return plan.AddTo(draft);
                },
                outcome => reply(outcome.Failure, plan is null ? null : Describe(plan, outcome.Epoch, outcome.Changed))
            )
        );
    }

    private BalanceReply Describe(UpmapPlan plan, Epoch epoch, bool executed)
    {
        var reply = new BalanceReply
        {
            Epoch = epoch.Value,
            Executed = executed,
            WorstBefore = plan.WorstBefore,
            WorstAfter = plan.WorstAfter,
            Summary = !plan.HasMoves
                ? string.Create(
                    CultureInfo.InvariantCulture,
                    $"balanced: no OSD is farther than {plan.WorstBefore:0.0} pgs from its share, or no move helps"
                )
                : plan.Summarize(executed ? "move" : "would move"),
        };
        Cluster.ClusterMap map = leader.Map!;
        reply.Automatic = leader.Policy.Balances;
        reply.AutomaticState = leader.Balancer.Describe(map, clock());
        reply.ExceptionPgs = (uint)map.UpmapItems.Count;
        reply.ExceptionPrimaries = (uint)map.UpmapPrimaries.Count;
        reply.Moves.Add(plan.Moves.Select(Describe));
        reply.PrimaryMoves.Add(plan.PrimaryMoves.Select(Describe));
        reply.Pools.Add(
            from one in plan.Pools
            where map.FindPool(one.Pool.Id) is { Trash: null }
            select new BalancePool
            {
                Pool = Tiers.TierNames.LabelOf(map, map.FindPool(one.Pool.Id)!),
                PgNum = (uint)one.Pool.PgCount,
                Before = Describe(one.Before),
                After = Describe(one.After),
            }
        );
        reply.Shares.Add(
            plan.Shares.Select(share => new BalanceShare
            {
                Osd = share.Osd.Value,
                Pgs = (uint)share.Groups,
                PgsAfter = (uint)share.After,
                Share = share.Share,
                Primaries = (uint)share.Primaries,
                PrimariesAfter = (uint)share.PrimariesAfter,
                PrimaryShare = share.PrimaryShare,
            })
        );
        return reply;
    }

    private static BalanceMove Describe(UpmapMove move) =>
        new()
        {
            Pgid = move.Group.ToString(),
            From = move.From.Value,
            To = move.To.Value,
        };

    private static BalanceEvenness Describe(PoolEvenness evenness) =>
        new()
        {
            BusiestCopies = evenness.Copies,
            BusiestPrimaries = evenness.Primaries,
            UsableShare = evenness.Usable,
        };
}
