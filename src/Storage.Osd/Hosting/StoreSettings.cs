using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Tells the store what the cluster map says of the read cache, wear and compression.</summary>
internal sealed class StoreSettings(OsdState state)
{
    private readonly Dictionary<long, CompressionSettings> _compressions = []; // as the store was told

    public void Apply()
    {
        if (state.Store is IReadCachingStore caching)
        {
            caching.LimitReadCache(state.Options.ReadCacheLimitBytes);
        }

        if (state.Store is IWriteOnceStore sparing)
        {
            sparing.MayWriteOnce = state.Options.WritesOnce && state.Map!.Level >= FormatLevel.SideWrites;
        }

        if (state.Store is IStagingStore staging)
        {
            staging.MayStage = state.Options.StagesLargeWrites;
        }

        if (state.Store is ICompressingStore compressing)
        {
            ApplyCompression(compressing);
        }
    }

    // Compression is each disk's own matter: the map says per pool what the store is to do with large writes.
    private void ApplyCompression(ICompressingStore store)
    {
        foreach (PoolInfo pool in state.Map!.Pools)
        {
            CompressionSettings wanted = CompressionSettings.Of(pool);
            if (_compressions.GetValueOrDefault(pool.Id, CompressionSettings.None) != wanted)
            {
                _compressions[pool.Id] = wanted;
                store.SetCompression(pool.Id, wanted);
            }
        }
    }
}
