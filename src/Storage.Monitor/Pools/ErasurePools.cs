using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Sites;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Pools;

/// <summary>Which erasure-coded pools the monitors create, and which of their settings are dangerous.</summary>
internal static class ErasurePools
{
    /// <summary>The code that a request asks for.</summary>
    /// <returns>Null for copies.</returns>
    /// <exception cref="RefusedException">There is no such code, or the request contradicts itself.</exception>
    public static StripeLayout? LayoutOf(PoolCreateRequest request)
    {
        if (request is { Type: not PoolType.Erasure, DataChunks: 0, CodingChunks: 0, StripeUnit: 0 })
        {
            return null;
        }

        var layout = new StripeLayout(
            int.CreateSaturating(request.DataChunks),
            int.CreateSaturating(request.CodingChunks)
        );
        Require(request.Type != PoolType.Replicated, "a pool of copies has no shards: ask for one or the other");
        Require(
            layout.IsValid,
            $"an erasure code has {StripeLayout.FewestDataShards} to {StripeLayout.MostDataShards} data shards and 1 "
                + $"to {StripeLayout.MostParityShards} parity shards, as in 4+2; {request.DataChunks}+"
                + $"{request.CodingChunks} is none"
        );
        layout =
            request.StripeUnit == 0 ? layout : layout with { UnitBytes = int.CreateSaturating(request.StripeUnit) };
        Require(
            layout.IsValid,
            $"a stripe unit is a power of two from {StripeLayout.BlockBytes} to {StripeLayout.LargestUnitBytes} bytes, "
                + $"not {request.StripeUnit}"
        );
        Require(
            request.Size == 0 || request.Size == layout.Shards,
            $"the size of a {layout} pool is {layout.Shards}, not {request.Size}: leave the size out"
        );
        Require(
            request.MinSize == 0 || (request.MinSize >= layout.DataShards && request.MinSize <= layout.Shards),
            $"min_size of a {layout} pool is from {layout.DataShards} to {layout.Shards}, not {request.MinSize}"
        );
        return layout;
    }

    /// <summary>k + 1, so that every write survives one more failure. With one parity shard that would stop writes
    /// whenever an OSD restarts, so it is k there.</summary>
    public static int DefaultMinSize(StripeLayout layout) => layout.DataShards + (layout.ParityShards > 1 ? 1 : 0);

    /// <summary>Why the cluster cannot have an erasure-coded pool now; null if it can.</summary>
    public static string? FindObstacle(MapDraft draft) =>
        draft.Base.Level < FormatLevel.ErasureCodes
            ? "erasure-coded pools need the formats of this release: run 'storage upgrade finish' first"
        : StretchLayout.Of(draft) is not null
            ? "a stretched cluster cannot have erasure-coded pools, because each site has to hold all data: leave "
                + "--redundancy out"
        : null;

    /// <summary>What a lower min_size may cost; null if it stays above k.</summary>
    public static string? FindDanger(PoolInfo before, PoolInfo after) =>
        after.Layout is { } layout && after.MinSize == layout.DataShards && before.MinSize > after.MinSize
            ? $"with min_size {after.MinSize} pool '{after.Name}' acknowledges writes that have no shard to spare, and "
                + "they are lost if one more disk fails before the others are back"
            : null;

    private static void Require(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, otherwise);
        }
    }
}
