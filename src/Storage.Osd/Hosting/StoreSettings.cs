using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Tells the store what the cluster map says of memory, the read cache and compression.</summary>
internal sealed partial class StoreSettings(OsdState state, OsdSettings settings)
{
    private const string MemoryTarget = "osd_memory_target"; // bytes, also as 512MiB or 2GiB
    private const string ReadCacheLimit = "osd_read_cache_limit"; // bytes in the same forms, or auto
    private const long DefaultMemoryTarget = 1L << 30;
    private const long LeastMemoryTarget = 256L << 20;

    private readonly Dictionary<long, CompressionSettings> _compressions = []; // as the store was told
    private string? _memoryTarget;

    public void Apply()
    {
        if (state.Store is IMemoryTarget memory)
        {
            ApplyMemoryTarget(memory);
        }

        if (state.Store is IReadCachingStore caching)
        {
            bool isLimited = TryParseBytes(settings.Text(ReadCacheLimit) ?? "", out long bytes);
            caching.LimitReadCache(isLimited ? bytes : long.MaxValue);
        }

        if (state.Store is ICompressingStore compressing)
        {
            ApplyCompression(compressing);
        }
    }

    private void ApplyMemoryTarget(IMemoryTarget store)
    {
        string? text = settings.Text(MemoryTarget);
        if (text == _memoryTarget && store.MemoryTargetBytes > 0)
        {
            return;
        }

        _memoryTarget = text;
        if (text is null)
        {
            store.MemoryTargetBytes = DefaultMemoryTarget;
        }
        else if (TryParseBytes(text, out long bytes) && bytes >= LeastMemoryTarget)
        {
            store.MemoryTargetBytes = bytes;
        }
        else
        {
            Log.MemoryTargetRefused(state.Logger, text, LeastMemoryTarget, store.MemoryTargetBytes);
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

    private static bool TryParseBytes(string text, out long bytes)
    {
        int shift =
            text.EndsWith("MiB", StringComparison.Ordinal) ? 20
            : text.EndsWith("GiB", StringComparison.Ordinal) ? 30
            : 0;
        bool good =
            long.TryParse(
                shift == 0 ? text : text.AsSpan(0, text.Length - 3),
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out bytes
            )
            && bytes <= long.MaxValue >> shift;
        bytes <<= shift;
        return good;
    }

    private static partial class Log
    {
        [LoggerMessage(
            5,
            LogLevel.Warning,
            "osd_memory_target is {Text}; a number of at least {Least} is needed, and {Kept} stays in force"
        )]
        public static partial void MemoryTargetRefused(ILogger logger, string text, long least, long kept);
    }
}
