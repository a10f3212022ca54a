using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Monitor.Core;

namespace Storage.Services;

/// <summary>Finds what the cluster promises and could not keep after a change: its pools' redundancy, room for their
/// data, and a quorum.</summary>
internal sealed class PromiseCheck(TrialChange change, Rehearsal result)
{
    private readonly int[] _hostsBefore = HostsOf(change.Before);
    private readonly int[] _hostsAfter = HostsOf(change.After);

    public void JudgePool(RehearsedPool row, PoolInfo pool, IEnumerable<GroupFate> fates)
    {
        int lacking = fates.Count(fate => fate.Lasting is > Harm.None and < Harm.Lost);
        if (lacking > 0 && change.Stopped.IsSubsetOf(change.Destroyed))
        {
            int fewest = fates.Where(fate => fate.Lasting < Harm.Lost).Min(fate => fate.Places.Length);
            result.BrokenGuarantees.Add(
                $"Pool {row.Name} could not keep {pool.Size} {pool.PartsName}: {lacking} of its {pool.PgCount} PGs "
                    + $"would stay with as few as {fewest}."
            );
        }

        // A new tier is compared with the one that has the pool's data now.
        PoolInfo? before = change.Before.FindPool(pool.Id) ?? change.Before.FindPool(pool.OwnerId);
        if (before is null)
        {
            return;
        }

        if (pool.SurvivedLosses < before.SurvivedLosses)
        {
            result.BrokenGuarantees.Add(
                $"Pool {row.Name} would survive the loss of {pool.SurvivedLosses} of a PG's OSDs, and by its "
                    + $"present settings survives that of {before.SurvivedLosses}."
            );
        }

        int exposed = fates.Count(fate =>
            fate is { Lasting: Harm.None, Source: not null }
            && !SurvivesHost(pool, fate.Places, _hostsAfter)
            && SurvivesHost(before, fate.Holders, _hostsBefore)
        );
        if (exposed > 0)
        {
            result.BrokenGuarantees.Add(
                $"Pool {row.Name} would no longer survive the loss of any one host: {exposed} of its PGs would have "
                    + $"too many {pool.PartsName} on one."
            );
        }
    }

    public void JudgeCluster(OsdLoads loads)
    {
        if (!change.HasQuorum)
        {
            IEnumerable<string> missing = change
                .StoppedMonitors.Except(change.AbsentMonitors)
                .Concat(change.AbsentMonitors.Select(name => $"{name} (which is missing already)"));
            result.BrokenGuarantees.Add(
                $"The monitors would have no quorum without {string.Join(", ", missing)}. Nothing would heal, and no "
                    + "client could connect."
            );
        }

        if (change.Before.Stretch?.Lost is null && change.After.Stretch?.Lost is { } site)
        {
            result.BrokenGuarantees.Add($"Writes would be at one site only, until site {site} is back.");
        }

        double limit = change.Trial.Policy.BackfillFullRatio;
        if (loads.CountOverfilled(limit) is > 0 and var overfilled)
        {
            result.BrokenGuarantees.Add(
                $"The moves could not finish for lack of room: {overfilled} OSDs would pass {Amount.Share(limit)}, "
                    + "where an OSD takes no more data."
            );
        }
    }

    private static int[] HostsOf(ClusterMap map)
    {
        var domains = new FailureDomains(map.Crush);
        return [.. Enumerable.Range(0, map.MaxOsd).Select(osd => domains.DomainOf(new OsdId(osd)))];
    }

    private static bool SurvivesHost(PoolInfo pool, OsdId[] members, int[] hosts)
    {
        foreach (OsdId member in members)
        {
            int together = 0;
            foreach (OsdId other in members)
            {
                together += hosts[other.Value] == hosts[member.Value] ? 1 : 0;
            }

            // A PG that lacks members now may have all of them on one host, however few they are.
            if (together > pool.SurvivedLosses || together == members.Length)
            {
                return false;
            }
        }

        return true;
    }
}
