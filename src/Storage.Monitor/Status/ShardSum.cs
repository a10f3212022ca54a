using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Status;

/// <summary>
/// Adds up what clients have stored in an erasure-coded PG. No single member knows that: an object of 4 KiB has a block
/// in shard 0 and in each parity shard, and nothing in the other data shards. But each block of a client is in exactly
/// one data shard, so the sum of the data shards is exact. Data shards that nobody reports are estimated.
/// </summary>
internal static class ShardSum
{
    private const long Unknown = -1;

    /// <summary>Clients' data in a PG, in bytes, as <see cref="PgStatistics.Bytes"/> counts it for copies.</summary>
    /// <param name="layout">The pool's code.</param>
    /// <param name="report">The primary's report. Its bytes are the upper limit of an estimate.</param>
    /// <param name="statistics">Has the reports of the members.</param>
    public static long Of(StripeLayout layout, PgStatistics report, ClusterStatistics statistics)
    {
        Span<long> data = stackalloc long[layout.DataShards];
        data.Fill(Unknown);
        long parity = 0;
        foreach (OsdId osd in report.Acting)
        {
            if (statistics.ShardOn(osd, report.Group) is not { } held)
            {
                continue;
            }

            if (held.Shard < layout.DataShards)
            {
                data[held.Shard] = held.DataBytes;
            }
            else
            {
                parity = Math.Max(parity, held.DataBytes);
            }
        }

        long known = 0;
        long guessed = 0;
        for (int shard = 0; shard < data.Length; shard++)
        {
            known += Math.Max(0, data[shard]);
            guessed += data[shard] == Unknown ? Neighbour(data, shard) : 0;
        }

        // Each parity block belongs to at least one data block, so the PG holds at least as much as a parity shard.
        return data.Contains(Unknown)
            ? Math.Max(known, Math.Min(Math.Max(known + guessed, parity), report.Bytes))
            : known;
    }

    // Short objects fill the first shards only. The next higher shard therefore errs on the low side, where a guess
    // cannot make a quota refuse writes.
    private static long Neighbour(ReadOnlySpan<long> data, int shard)
    {
        int higher = data[shard..].IndexOfAnyExcept(Unknown);
        int nearest = higher >= 0 ? shard + higher : data.LastIndexOfAnyExcept(Unknown);
        return nearest >= 0 ? data[nearest] : 0;
    }
}
