using Storage.Coding;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>What a pool's heat curve means for somebody who buys disks.</summary>
public static class HeatAdvice
{
    /// <summary>Says what the fast tier can serve now, and with more flash.</summary>
    public static IEnumerable<string> SentencesOf(PoolHeatReply heat)
    {
        if (heat.Curve.Count == 0)
        {
            yield return "The OSDs have seen no requests to its data lately: look again when the pool has been in use.";
            yield break;
        }

        if (heat.SmallSample)
        {
            yield return $"The OSDs have counted only {heat.CountedRequests} requests, too few to tell which data is "
                + "hot or what flash would bring: look again when the pool has been in use.";
            yield break;
        }

        string flash = Amount.Bytes(heat.MoreFlashBytes);
        string more =
            $"hold the hottest {Amount.Bytes(heat.WithMoreFlash.Bytes)} and serve up to "
            + $"{Amount.Share(heat.WithMoreFlash.RequestShare)} of the requests";
        if (heat.Tiers.Where(tier => !tier.Draining).ToArray() is not [var fastest, _, ..])
        {
            yield return $"A faster tier of three copies on {flash} of flash would {more}.";
            yield break;
        }

        yield return $"Tier {fastest.Name} serves {Amount.Share(fastest.HitRate)} of the requests. It has room "
            + $"for the hottest {Amount.Bytes(heat.Best.Bytes)}, which get "
            + $"{Amount.Share(heat.Best.RequestShare)}.";
        if (heat.BoundedByShare)
        {
            yield return "It shares its disks with a slower tier, so more flash would not enlarge it. The setting "
                + "tier_share_ratio says how much of the data it keeps.";
            yield break;
        }

        yield return heat.WithMoreFlash.RequestShare - heat.Best.RequestShare < 0.005
            ? $"Another {flash} of flash would bring nothing."
            : $"With another {flash} of flash it would {more}.";
    }
}
