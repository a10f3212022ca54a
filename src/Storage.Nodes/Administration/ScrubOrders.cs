using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Coding;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Orders scrubs and repairs of the PGs that an operator names.</summary>
public static class ScrubOrders
{
    /// <summary>Orders the scrubs; it does not wait for them.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="targets">PGs (<c>2.1f</c>), OSDs (<c>osd.3</c>), pools or <c>all</c>. A name that can be read as a
    /// PG or an OSD is not taken for a pool.</param>
    /// <param name="request">The kind of scrub, and whom a repair trusts. The targets are added to it.</param>
    /// <param name="cancellation">Ends the wait for the monitors.</param>
    /// <exception cref="OperatorException">A target is none of these, or trusting that OSD cannot repair any of the
    /// shards that were found wrong; nothing was ordered.</exception>
    public static async Task<PgScrubReply> OrderAsync(
        AdminClient admin,
        IEnumerable<string> targets,
        PgScrubRequest request,
        CancellationToken cancellation
    )
    {
        var pools = new List<string>();
        foreach (string target in targets)
        {
            if (target == "all")
            {
                request.All = true;
            }
            else if (PgId.TryParse(target, out _))
            {
                request.Pgids.Add(target);
            }
            else if (target.StartsWith("osd.", StringComparison.Ordinal))
            {
                request.Osds.Add(OsdName.Parse(target));
            }
            else
            {
                pools.Add(target);
            }
        }

        // A request names one pool. All names are checked before anything is ordered.
        if (pools.Count > 0)
        {
            PoolListReply known = await admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation);
            IEnumerable<string> names = known.Pools.SelectMany(pool =>
                pool.Tiers.Select(tier => $"{pool.Name}:{tier.Name}").Append(pool.Name)
            );
            if (pools.Except(names).FirstOrDefault() is { } missing)
            {
                throw new OperatorException(
                    $"'{missing}' is no PG (as in 2.1f), no pool, no OSD (as in osd.3) and not 'all'."
                );
            }
        }

        if (request is { HasTrustedOsd: true, Pgids: [string group] })
        {
            await RefuseUselessTrustAsync(admin, group, request.TrustedOsd, cancellation);
        }

        request.Pool = pools.FirstOrDefault() ?? "";
        PgScrubReply reply = await admin.PgScrubAsync(request, cancellationToken: cancellation);
        foreach (string pool in pools.Skip(1))
        {
            PgScrubReply more = await admin.PgScrubAsync(
                new PgScrubRequest { Kind = request.Kind, Pool = pool },
                cancellationToken: cancellation
            );
            reply.Instructed.Add(more.Instructed.Except(reply.Instructed));
            reply.Failures.Add(more.Failures.Except(reply.Failures));
        }

        return reply;
    }

    // An order gets no answer from the PG, so the operator would not learn that the repair left everything as it was.
    private static async Task RefuseUselessTrustAsync(
        AdminClient admin,
        string group,
        int trusted,
        CancellationToken cancellation
    )
    {
        PgQueryReply reply = await admin.PgListInconsistentAsync(
            new PgQueryRequest { Pgid = group },
            cancellationToken: cancellation
        );
        JsonArray findings = JsonNode.Parse(reply.Json)?["inconsistents"]?.AsArray() ?? [];
        JsonNode?[] uncertain = [.. findings.Where(finding => !(bool)finding!["certain"]!)];

        // Only findings about shards say whom to trust.
        if (uncertain.Length == 0 || uncertain.Any(finding => finding!["trustable"] is null))
        {
            return;
        }

        int[] trustable = [.. uncertain.SelectMany(one => one!["trustable"]!.AsArray().GetValues<int>()).Distinct()];
        if (!trustable.Contains(trusted))
        {
            throw new OperatorException(
                $"trusting osd.{trusted} does not tell which shards of pg {group} are wrong. "
                    + (trustable.Length == 0 ? "" : $"You can trust osd.{string.Join(" or osd.", trustable)}. ")
                    + $"'storage pg list-inconsistent {group}' says what can be done for each object."
            );
        }
    }
}
