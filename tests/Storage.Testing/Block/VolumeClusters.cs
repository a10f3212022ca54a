using Storage.Cluster;
using Storage.Tests.Kit.Osd;

namespace Storage.Tests.Kit.Block;

/// <summary>Makes the clusters for tests of volumes. Their pools keep three copies, unless
/// <c>STORAGE_TEST_REDUNDANCY</c> names an erasure code, as <c>tests/soak long</c> does for a second pass.</summary>
internal static class VolumeClusters
{
    // A stripe is smaller than the smallest object, so that the tests' few blocks lie on all shards.
    private static readonly StripeLayout? s_default = Environment.GetEnvironmentVariable("STORAGE_TEST_REDUNDANCY")
        is { } code
        ? StripeLayout.Parse(code)! with
        {
            UnitBytes = StripeLayout.BlockBytes,
        }
        : null;

    public static OsdCluster Create(int pgCount, byte level = FormatLevel.Newest, StripeLayout? layout = null)
    {
        layout ??= level >= FormatLevel.ErasureCodes ? s_default : null;
        return new OsdCluster(layout?.Shards ?? 3, pgCount: pgCount, level: level, layout: layout);
    }
}
