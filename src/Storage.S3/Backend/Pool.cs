using System.Runtime.CompilerServices;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Backend;

/// <summary>One pool of the cluster. Safe for use from any thread.</summary>
/// <param name="client">The way to the cluster.</param>
/// <param name="name">Its name.</param>
/// <param name="id">Its id, which counts instead; 0 if the name does.</param>
internal sealed class Pool(IObjectClient client, string name, long id = 0)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    internal IObjectClient Client => client;

    /// <summary>Measures how long a request has waited for another gateway.</summary>
    internal TimeProvider Time { get; private init; } = TimeProvider.System;

    private bool WaitsForEver { get; init; }

    private DataUsage Use { get; init; }

    /// <summary>The code of an erasure-coded pool, or of its slowest such tier; null if it has only copies.</summary>
    internal StripeLayout? Code => OpenTiers.LastOrDefault(tier => tier.Layout is not null)?.Layout;

    /// <summary>The bytes of data in one stripe of its <see cref="Code"/>, or 0. A write of whole stripes needs no old
    /// blocks for its parity, and pads none.</summary>
    internal int StripeBytes => Code is { } code ? code.DataShards * code.UnitBytes : 0;

    /// <summary>Whether its objects move between tiers by their use. A pool that only changes its redundancy has two
    /// tiers for a while, of which one drains.</summary>
    internal bool IsTiered => OpenTiers.Count() > 1;

    private IEnumerable<PoolInfo> OpenTiers =>
        client.Map is { } map && (id != 0 ? map.FindPool(id) : map.FindPool(name)) is { } pool
            ? map.TiersOf(pool).Where(tier => pool.Tiering?.IsOpen(tier.Id) != false)
            : [];

    internal static Pool OfIndex(IObjectClient client, S3Options options, TimeProvider time) =>
        new(client, options.IndexPool) { WaitsForEver = options.WaitsForEver, Time = client.TimeOn(time) };

    internal static Pool OfData(IObjectClient client, S3Options options) =>
        new(client, options.DataPool) { WaitsForEver = options.WaitsForEver };

    /// <summary>The pool that a segment names; 0 stands for this one.</summary>
    internal Pool At(long pool) =>
        pool == 0
            ? this
            : new Pool(client, $"with the id {pool}", pool)
            {
                WaitsForEver = WaitsForEver,
                Use = Use,
                Time = Time,
            };

    /// <summary>The same pool, for operations that say how they use their objects. With
    /// <see cref="DataUsage.Stream"/>, reads count as <see cref="DataUsage.Background"/>.</summary>
    internal Pool For(DataUsage use) =>
        use == Use
            ? this
            : new Pool(client, name, id)
            {
                WaitsForEver = WaitsForEver,
                Use = use,
                Time = Time,
            };

    internal async ValueTask<long> GetIdAsync(CancellationToken cancellation)
    {
        if (id != 0)
        {
            return id;
        }

        ClusterMap map = client.Map ?? await client.WaitForMapAsync(Epoch.None, cancellation);
        return map.FindPool(name)?.Id
            ?? throw new S3Exception(
                S3Error.ServiceUnavailable,
                $"The pool '{name}' does not exist. If it was renamed ('storage pool ls' shows it), give it its name "
                    + "back; "
                    + $"only where there never was one, create it: storage pool create {name}"
            );
    }

    /// <summary>Whether the cluster has the pool yet.</summary>
    internal async ValueTask<bool> ExistsAsync(CancellationToken cancellation) =>
        id != 0 || (await client.WaitForMapAsync(Epoch.None, cancellation)).FindPool(name) is not null;

    /// <summary>Whether the cluster has reached a level of <see cref="FormatLevel"/>.</summary>
    internal async ValueTask<bool> HasLevelAsync(byte level, CancellationToken cancellation) =>
        (client.Map ?? await client.WaitForMapAsync(Epoch.None, cancellation)).Level >= level;

    /// <summary>Refuses to write a record that daemons of an older release would misread.</summary>
    /// <param name="level">The level of <see cref="FormatLevel"/> that allows it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">The cluster is not at that level yet.</exception>
    internal async ValueTask ExpectLevelAsync(byte level, CancellationToken cancellation)
    {
        if (!await HasLevelAsync(level, cancellation))
        {
            throw new S3Exception(
                S3Error.NotImplemented,
                "Gateways of an older release may still serve this cluster, and would not obey this. "
                    + "End the upgrade first: storage upgrade finish"
            );
        }
    }

    /// <summary>Carries out an operation whose answers do not matter beyond success.</summary>
    /// <param name="objectName">The object.</param>
    /// <param name="operation">Its steps.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="evenIfFull">Do it on a full cluster or over quota too: for what frees space.</param>
    internal async ValueTask<PoolResult> ExecuteAsync(
        string objectName,
        ObjectOperation operation,
        CancellationToken cancellation,
        bool evenIfFull = false
    )
    {
        using OperationResult result = await RunAsync(objectName, operation, cancellation, evenIfFull);
        return new PoolResult(result.Result, result.IsOk ? -1 : Math.Max(0, result.StepCount - 1));
    }

    /// <summary>Carries out an operation; gives up with ServiceUnavailable after a minute, because an HTTP client will
    /// not wait longer. A write may have happened then; S3 clients retry, and every write here is safe to
    /// repeat. The small records are kept in two places (<see cref="KeptRecord"/>).</summary>
    internal ValueTask<OperationResult> RunAsync(
        string objectName,
        ObjectOperation operation,
        CancellationToken cancellation,
        bool evenIfFull = false,
        ObjectWatch? watch = null
    )
    {
        return BucketObjects.IsRecord(objectName)
            ? RunOnRecordAsync(this, objectName, operation, evenIfFull, cancellation)
            : RunPlainAsync(objectName, operation, cancellation, evenIfFull, watch);

        static async ValueTask<OperationResult> RunOnRecordAsync(
            Pool pool,
            string record,
            ObjectOperation operation,
            bool evenIfFull,
            CancellationToken cancellation
        ) =>
            await pool.HasLevelAsync(FormatLevel.S3SecondPlaces, cancellation)
                ? await new KeptRecord(pool, record).RunAsync(operation, evenIfFull, cancellation)
                : await pool.RunPlainAsync(record, operation, cancellation, evenIfFull);
    }

    /// <summary>The same on exactly one object.</summary>
    internal async ValueTask<OperationResult> RunPlainAsync(
        string objectName,
        ObjectOperation operation,
        CancellationToken cancellation,
        bool evenIfFull = false,
        ObjectWatch? watch = null
    )
    {
        long pool = await GetIdAsync(cancellation);
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(WaitsForEver ? Timeout.InfiniteTimeSpan : s_patience);
        try
        {
            OperationResult result = await client.ExecuteAsync(
                pool,
                objectName,
                operation,
                new OperationContext(EvenIfFull: evenIfFull)
                {
                    Use = Use == DataUsage.Stream && !operation.IsWrite ? DataUsage.Background : Use,
                    Watch = watch,
                },
                timeout.Token
            );
            if (result.Result != ResultCode.InDoubt)
            {
                return result;
            }

            // Callers take a result for a write that was not done, and would remove the data that it may refer to.
            result.Dispose();
            throw new S3Exception(
                S3Error.ServiceUnavailable,
                "A write may or may not have been done. See: storage health --detail"
            );
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new S3Exception(
                S3Error.ServiceUnavailable,
                "A placement group did not answer within a minute. See: storage health --detail"
            );
        }
    }

    internal async ValueTask<byte[]?> GetOmapAsync(
        string objectName,
        ReadOnlyMemory<byte> key,
        CancellationToken cancellation
    )
    {
        using var operation = new PooledOperation();
        operation.Value.Add(OperationCode.GetOmap, key: key.Span);
        using OperationResult result = await RunAsync(objectName, operation.Value, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        PoolResult.ThrowUnlessOk(result.Result, objectName);
        return result.InlineOf(0).ToArray();
    }

    internal async ValueTask<OmapPage?> ListOmapAsync(
        string objectName,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> prefix,
        int limit,
        CancellationToken cancellation
    )
    {
        using var operation = new PooledOperation();
        operation.Value.Add(OperationCode.ListOmap, length: limit, key: from.Span, value: prefix.Span);
        using OperationResult result = await RunAsync(objectName, operation.Value, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        PoolResult.ThrowUnlessOk(result.Result, objectName);
        return result.OmapOf(0);
    }

    /// <summary>Goes through an object's omap entries whose keys begin with a prefix, page by page; none if there is no
    /// such object. Entries changed meanwhile may or may not be among them. Unless <c>after</c> is empty, the first
    /// entry is the one that follows the key <c>after</c>.</summary>
    internal async IAsyncEnumerable<KeyValuePair<byte[], byte[]>> EnumerateOmapAsync(
        string objectName,
        string prefix,
        int pageSize,
        [EnumeratorCancellation] CancellationToken cancellation,
        string after = ""
    )
    {
        byte[] prefixBytes = Encoding.UTF8.GetBytes(prefix);
        byte[] from = after.Length == 0 ? [] : Encoding.UTF8.GetBytes(after + "\0");
        OmapPage? page;
        do
        {
            page = await ListOmapAsync(objectName, from, prefixBytes, pageSize, cancellation);
            foreach (KeyValuePair<byte[], byte[]> entry in page?.Entries ?? [])
            {
                yield return entry;
            }

            from = page?.NextKey() ?? [];
        } while (page is { More: true });
    }

    /// <summary>What follows a prefix in the names of the objects that have it; none without the pool, before which a
    /// new cluster's gateways start. A record is named if either of its places exists.</summary>
    internal async ValueTask<List<string>> ListNamesAsync(string prefix, CancellationToken cancellation)
    {
        var names = new List<string>();
        if (!await ExistsAsync(cancellation))
        {
            return names;
        }

        var records = new HashSet<string>(StringComparer.Ordinal);
        await foreach (ObjectId found in client.EnumerateObjectsAsync(await GetIdAsync(cancellation), cancellation))
        {
            string one = RecordPlace.RecordOf(found.Name);
            if (one.StartsWith(prefix, StringComparison.Ordinal) && (!BucketObjects.IsRecord(one) || records.Add(one)))
            {
                names.Add(one[prefix.Length..]);
            }
        }

        return names;
    }

    /// <summary>The same in ordinal order, without the names up to <paramref name="after"/>.</summary>
    internal async ValueTask<IEnumerable<string>> ListNamesAfterAsync(
        string prefix,
        string after,
        CancellationToken cancellation
    ) =>
        (await ListNamesAsync(prefix, cancellation))
            .Where(name => string.CompareOrdinal(name, after) > 0)
            .Order(StringComparer.Ordinal);

    internal async ValueTask<byte[]?> ReadWholeAsync(string objectName, CancellationToken cancellation)
    {
        using var operation = new PooledOperation();
        operation.Value.Add(OperationCode.Read, 0, 1 << 20);
        using OperationResult result = await RunAsync(objectName, operation.Value, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        PoolResult.ThrowUnlessOk(result.Result, objectName);
        return result.DataOf(0).Span.ToArray();
    }

    internal async ValueTask<PoolResult> RemoveAsync(string objectName, CancellationToken cancellation)
    {
        using var operation = new PooledOperation();
        operation.Value.Add(OperationCode.Remove);
        return await ExecuteAsync(objectName, operation.Value, cancellation, evenIfFull: true);
    }
}

/// <summary>Outcome of an operation.</summary>
/// <param name="Code">The first failed step's code, or Ok.</param>
/// <param name="FailedStep">Index of the step that failed, -1 if none.</param>
internal readonly record struct PoolResult(ResultCode Code, int FailedStep)
{
    internal bool IsOk => Code == ResultCode.Ok;

    internal void ThrowUnlessOk(string what) => ThrowUnlessOk(Code, what);

    internal static void ThrowUnlessOk(ResultCode code, string what)
    {
        if (code == ResultCode.Ok)
        {
            return;
        }

        throw code switch
        {
            ResultCode.NoSpace => new S3Exception(S3Error.InsufficientStorage),
            ResultCode.NotSupported => new S3Exception(
                S3Error.ServiceUnavailable,
                $"An OSD is older than this gateway and cannot change {what}: update the OSDs first."
            ),
            ResultCode.IoError => new S3Exception(
                S3Error.InternalError,
                $"The cluster cannot read {what}: IoError. If data is lost, 'storage lost ls' names it."
            ),
            ResultCode.Blocklisted => new S3Exception(
                S3Error.ServiceUnavailable,
                "This gateway was fenced by the cluster; restart it."
            ),
            _ => new S3Exception(S3Error.InternalError, $"The cluster refused an operation on {what}: {code}."),
        };
    }
}

/// <summary>An operation builder that is cleared at the end of its scope.</summary>
internal readonly struct PooledOperation : IDisposable
{
    public PooledOperation() => Value = new ObjectOperation();

    internal ObjectOperation Value { get; }

    public void Dispose() => Value.Clear();
}

/// <summary>Names and data of objects' chunks.</summary>
internal static class Chunks
{
    private const int ProbeMisses = 16;

    internal static string Name(string bucketId, string dataId, long chunk) =>
        $"{TierWishes.BucketDataPrefix}{bucketId}.{dataId}.{chunk:x}";

    /// <summary>Removes all chunks of a segment.</summary>
    /// <returns>How many there were.</returns>
    internal static async ValueTask<long> RemoveAsync(
        Pool pool,
        string bucketId,
        Segment segment,
        CancellationToken cancellation
    )
    {
        long removed = 0;
        int misses = 0;

        // Of an upload that died the number of chunks is unknown; the few that were under way together may have left
        // gaps.
        for (long chunk = 0; segment.IsBeingWritten ? misses < ProbeMisses : chunk < segment.Chunks; chunk++)
        {
            string name = Name(bucketId, segment.Id, chunk);
            PoolResult result = await pool.At(segment.Pool).RemoveAsync(name, cancellation);
            if (result.Code == ResultCode.NoSuchPool && segment.Pool != 0)
            {
                break; // an operator has removed the pool, and the chunks with it
            }

            if (result.Code == ResultCode.NotFound)
            {
                misses++;
                continue;
            }

            result.ThrowUnlessOk(name);
            misses = 0;
            removed++;
        }

        return removed;
    }

    /// <summary>Reads parts of a chunk in one step; the result is the caller's to dispose of.</summary>
    /// <exception cref="MalformedDataException">The chunk is shorter, or missing.</exception>
    internal static async ValueTask<OperationResult> ReadAsync(
        Pool pool,
        string objectName,
        CancellationToken cancellation,
        params (long Offset, int Length)[] parts
    )
    {
        using var operation = new PooledOperation();
        int length = 0;
        foreach ((long offset, int count) in parts)
        {
            operation.Value.Add(OperationCode.Read, offset, count);
            length += count;
        }

        OperationResult result = await pool.RunAsync(objectName, operation.Value, cancellation);
        if (!result.IsOk || result.AllData.Length != length)
        {
            ResultCode code = result.Result;
            int got = code == ResultCode.Ok ? result.AllData.Length : 0;
            result.Dispose();
            throw new MalformedDataException(
                $"chunk {objectName}: wanted {length} bytes at {parts[0].Offset}, got {got} ({code})",
                new ObjectOperationException(code, $"cannot read {objectName}")
            );
        }

        return result;
    }
}
