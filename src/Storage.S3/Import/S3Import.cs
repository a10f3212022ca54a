using Storage.Client;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Encryption;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;
using Storage.S3.Settings;

namespace Storage.S3.Import;

/// <summary>What to import.</summary>
/// <param name="Endpoint">The other store, <c>http://HOST:PORT</c>.</param>
/// <param name="SourceBucket">The bucket there.</param>
/// <param name="Bucket">The bucket here.</param>
/// <param name="Owner">The user who gets it.</param>
/// <param name="Keys">May read all of the bucket there. Kept in the cluster until the import has ended.</param>
/// <param name="Region">The region that the other store expects.</param>
public sealed record ImportRequest(
    Uri Endpoint,
    string SourceBucket,
    string Bucket,
    string Owner,
    AccessKeyPair Keys,
    string Region
);

/// <summary>How far an import is. Each version counts as an object, and each delete marker.</summary>
/// <param name="IsListed">All objects can be read here; their data may be in the other store.</param>
/// <param name="Objects">Objects found there.</param>
/// <param name="Bytes">Their bytes.</param>
/// <param name="ObjectsHere">Objects whose data is here.</param>
/// <param name="BytesHere">Their bytes.</param>
public readonly record struct ImportProgress(bool IsListed, long Objects, long Bytes, long ObjectsHere, long BytesHere);

/// <summary>What an import did.</summary>
/// <param name="Progress">How far it came.</param>
/// <param name="NotCompared">Objects that have no checksum there which could be compared; their lengths are
/// right.</param>
/// <param name="Problems">What was not taken over, and why.</param>
/// <param name="IsComplete">All data is here: the other store is not needed any more.</param>
public sealed record ImportReport(
    ImportProgress Progress,
    long NotCompared,
    IReadOnlyList<string> Problems,
    bool IsComplete
);

/// <summary>
/// Moves a bucket here from another S3 store. First everything is listed, without data: from then on clients use the
/// bucket here, and gateways read from the other store what is not here yet. Then the data follows. An import that was
/// stopped goes on where it was when it is started again.
/// </summary>
public sealed class S3Import
{
    private readonly Pool _pool;
    private readonly S3Options _options;
    private readonly TimeProvider _time;
    private readonly BucketStore _buckets;
    private readonly BucketIndex _index;
    private readonly ImportSources _sources;
    private readonly ObjectData _data;
    private readonly ClusterSecret _secret;

    /// <summary>Prepares to import into a cluster.</summary>
    /// <param name="client">A client that may be called from any thread.</param>
    /// <param name="options">Pools, chunks and memory.</param>
    /// <param name="time">The clock.</param>
    public S3Import(IObjectClient client, S3Options options, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(options);
        _pool = Pool.OfIndex(client, options);
        _options = options;
        _time = time;
        _buckets = new BucketStore(_pool, options, time);
        _index = new BucketIndex(_pool);
        _sources = new ImportSources(_pool, time);
        var memory = new MemoryBudget(options.MemoryBytes, options.ClientPatience, time);
        _data = new ObjectData(Pool.OfData(client, options), memory, options, _sources);
        _secret = new ClusterSecret(_pool);
    }

    /// <summary>Imports a bucket, or goes on with it.</summary>
    /// <param name="request">What to import.</param>
    /// <param name="tell">Hears how far it is, from any thread.</param>
    /// <param name="cancellation">Stops it.</param>
    /// <returns>What was done.</returns>
    /// <exception cref="S3Exception">The other store refuses something, or the bucket cannot be made here.</exception>
    public async Task<ImportReport> RunAsync(
        ImportRequest request,
        Action<ImportProgress> tell,
        CancellationToken cancellation
    )
    {
        ArgumentNullException.ThrowIfNull(request);
        ArgumentNullException.ThrowIfNull(tell);
        var wanted = new ImportSource
        {
            Bucket = request.Bucket,
            Endpoint = request.Endpoint.GetLeftPart(UriPartial.Authority),
            SourceBucket = request.SourceBucket,
            Region = request.Region,
            AccessKey = request.Keys.AccessKey,
            SecretKey = request.Keys.SecretKey,
        };
        var store = new RemoteBucket(wanted.Address, _time);
        var settings = new SourceSettings(_buckets, store);
        VersioningState versioning = await settings.StateAsync(cancellation);
        (BucketRecord bucket, ImportSource source) = await BeginAsync(request.Owner, wanted, settings, cancellation);
        var problems = new List<string>();
        if (!source.IsListed)
        {
            await settings.TakeAsync(bucket, problems.Add, cancellation);
            var lister = new ImportLister(_index, _sources, store, bucket, _options, _time);
            source = await lister.RunAsync(source, versioning != VersioningState.Never, tell, cancellation);
            if (versioning == VersioningState.Suspended)
            {
                await settings.SuspendAsync(bucket, cancellation);
            }

            source = source with { IsListed = true };
            await _sources.SetAsync(bucket.Id, source, cancellation);
        }

        var copier = new ImportCopier(_index, _data, _secret, store, bucket, _time);
        ImportProgress progress = await copier.RunAsync(new BucketListing(_pool, bucket), source, tell, cancellation);
        problems.AddRange(source.Failed);
        problems.AddRange(copier.Failed);
        if (copier.Failed.IsEmpty)
        {
            await _sources.RemoveAsync(bucket.Id, cancellation);
        }

        return new ImportReport(
            progress,
            copier.NotCompared,
            problems,
            IsComplete: copier.Failed.IsEmpty && source.Failed.Length == 0
        );
    }

    // Finds the import that is to go on, or makes the bucket.
    private async ValueTask<(BucketRecord Bucket, ImportSource Source)> BeginAsync(
        string owner,
        ImportSource wanted,
        SourceSettings settings,
        CancellationToken cancellation
    )
    {
        bool exists = await _buckets.ExistsAsync(wanted.Bucket, cancellation);
        if (!exists)
        {
            await _buckets.CreateAsync(wanted.Bucket, owner, cancellation, await settings.FirstAsync(cancellation));
        }

        BucketRecord bucket = await _buckets.FindNowAsync(wanted.Bucket, cancellation);
        if (await _sources.FindAsync(bucket.Id, cancellation) is not { } source)
        {
            ListingPage page = await new BucketListing(_pool, bucket).ListVersionsAsync(
                "",
                "",
                "",
                "",
                1,
                cancellation
            );
            if (page.Objects.Count > 0)
            {
                throw new InvalidOperationException(
                    $"The bucket '{wanted.Bucket}' exists here with objects, and no import of it is unfinished. Give "
                        + "the new one another name: --to NAME"
                );
            }

            source = wanted;
        }
        else if (source.Endpoint != wanted.Endpoint || source.SourceBucket != wanted.SourceBucket)
        {
            throw new InvalidOperationException(
                $"The bucket '{wanted.Bucket}' is being imported from {source.Endpoint}/{source.SourceBucket}."
            );
        }

        source = source with { Region = wanted.Region, AccessKey = wanted.AccessKey, SecretKey = wanted.SecretKey };
        await _sources.SetAsync(bucket.Id, source, cancellation);
        return (bucket, source);
    }
}
