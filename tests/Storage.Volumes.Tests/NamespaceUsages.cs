using Storage.Block;

namespace Storage.Volumes.Tests;

internal static class NamespaceUsages
{
    /// <summary>What a namespace holds.</summary>
    public static async Task<NamespaceUsage> UsageAsync(this VolumeStore store, string pool, string name) =>
        await store.Namespaces.MeasureAsync(await store.Namespaces.GetNamespaceAsync(pool, name, default), default);
}
