using System.Net;
using Amazon.S3;
using Amazon.S3.Model;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>How an object is encrypted.</summary>
internal enum ObjectCipher
{
    None,
    Cluster,
    KeyService,
}

/// <summary>What the model expects of one version.</summary>
/// <param name="key">Its key.</param>
/// <param name="content">Its bytes; null for a delete marker.</param>
internal sealed class ModelVersion(string key, byte[]? content)
{
    public string Key => key;

    public byte[]? Content => content;

    public string Id { get; set; } = "";

    public ObjectCipher Cipher { get; set; }

    /// <summary>The value of its only tag; null if it has none.</summary>
    public string? Tag { get; set; }

    /// <summary>Null without retention. No retention ends while the test runs.</summary>
    public (ObjectLockRetentionMode Mode, DateTime Until)? Retention { get; set; }

    public bool IsHeld { get; set; }

    public bool IsForEver => Retention?.Mode == ObjectLockRetentionMode.Compliance;

    public bool IsLocked => IsHeld || Retention is not null;

    public List<Tag> Tags => Tag is null ? [] : [new Tag { Key = "t", Value = Tag }];

    public ServerSideEncryptionMethod? Method =>
        Cipher switch
        {
            ObjectCipher.Cluster => ServerSideEncryptionMethod.AES256,
            ObjectCipher.KeyService => ServerSideEncryptionMethod.AWSKMS,
            _ => null,
        };

    public override string ToString() => $"{key} {Id} ({(content is null ? "marker" : $"{content.Length} bytes")})";
}

/// <summary>The versions that a bucket should have, and their comparison with what two gateways serve.</summary>
internal sealed class BucketModel(ModelRun run, string name, AmazonS3Client[] gateways, Action<Transfers> count)
{
    public string Name => name;

    /// <summary>Oldest first.</summary>
    public List<ModelVersion> Versions { get; } = [];

    public AmazonS3Client AnyGateway => run.Pick(gateways);

    /// <summary>The status of a request; null if its connection broke.</summary>
    public static async Task<HttpStatusCode?> StatusAsync(Task request)
    {
        try
        {
            await request;
            return HttpStatusCode.OK;
        }
        catch (AmazonS3Exception error)
        {
            Assert.True(error.StatusCode != HttpStatusCode.InternalServerError, error.Message);
            return error.StatusCode;
        }
        catch (Exception error) when (error is HttpRequestException or IOException)
        {
            return null;
        }
    }

    /// <summary>Lists versions in small pages from changing gateways.</summary>
    /// <param name="bucket">This bucket or its replica.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="afterPage">Called with each page before the next one is asked for.</param>
    public async Task<List<S3ObjectVersion>> ListAsync(
        string bucket,
        string prefix,
        Func<S3ObjectVersion, Task>? afterPage = null
    )
    {
        var all = new List<S3ObjectVersion>();
        var request = new ListVersionsRequest
        {
            BucketName = bucket,
            Prefix = prefix,
            MaxKeys = run.Pick(1, 2, 3, 7, 1000),
        };
        while (true)
        {
            ListVersionsResponse page = await AnyGateway.ListVersionsAsync(request);
            foreach (S3ObjectVersion version in page.Versions ?? [])
            {
                all.Add(version);
                await (afterPage?.Invoke(version) ?? Task.CompletedTask);
            }

            if (page.IsTruncated != true)
            {
                return all;
            }

            (request.KeyMarker, request.VersionIdMarker) = (page.NextKeyMarker, page.NextVersionIdMarker);
        }
    }

    /// <summary>Compares the versions of all keys with a prefix, and the current content of each key.</summary>
    public async Task CheckAsync(string prefix)
    {
        var keys = Versions
            .Where(version => version.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Reverse()
            .GroupBy(version => version.Key)
            .OrderBy(history => history.Key, StringComparer.Ordinal)
            .ToList();
        Assert.Equal(
            keys.SelectMany(history =>
                history.Select((one, place) => $"{one.Key} {one.Id} {one.Content?.Length} {place == 0}")
            ),
            (await ListAsync(name, prefix)).Select(one =>
                $"{one.Key} {one.VersionId} {(one.IsDeleteMarker == true ? null : one.Size)} {one.IsLatest == true}"
            )
        );
        foreach (ModelVersion newest in keys.Select(history => history.First()))
        {
            if (newest.Content is null)
            {
                Assert.Equal(HttpStatusCode.NotFound, await StatusAsync(AnyGateway.GetObjectAsync(name, newest.Key)));
            }
            else
            {
                Assert.Equal(newest.Id, (await AnyGateway.GetObjectMetadataAsync(name, newest.Key)).VersionId);
            }
        }
    }

    /// <summary>Compares a version's bytes, encryption, tag and locks.</summary>
    public async Task CheckAsync(ModelVersion version)
    {
        using GetObjectResponse got = await GetAsync(name, version);
        Assert.Equal(
            version.Method?.Value,
            got.ServerSideEncryptionMethod?.Value is "" ? null : got.ServerSideEncryptionMethod?.Value
        );
        Assert.Equal(version.Retention?.Mode.Value, got.ObjectLockMode?.Value);
        Assert.Equal(version.Retention?.Until, got.ObjectLockRetainUntilDate?.ToUniversalTime());
        Assert.Equal(version.IsHeld, got.ObjectLockLegalHoldStatus == ObjectLockLegalHoldStatus.On);
    }

    /// <summary>Reads a version from this bucket or its replica, and compares its bytes and its tag.</summary>
    public async Task<GetObjectResponse> GetAsync(string bucket, ModelVersion version)
    {
        GetObjectResponse got = await AnyGateway.GetObjectAsync(bucket, version.Key, version.Id);
        using var bytes = new MemoryStream();
        await got.ResponseStream.CopyToAsync(bytes);
        count(new Transfers(Out: bytes.Length));
        Assert.True(bytes.ToArray().AsSpan().SequenceEqual(version.Content), $"{version} has other bytes in {bucket}");
        GetObjectTaggingResponse tags = await AnyGateway.GetObjectTaggingAsync(
            new GetObjectTaggingRequest
            {
                BucketName = bucket,
                Key = version.Key,
                VersionId = version.Id,
            }
        );
        Assert.Equal(version.Tag, tags.Tagging?.SingleOrDefault()?.Value);
        return got;
    }

    /// <summary>Takes in the versions that the key has got, in their order.</summary>
    /// <param name="sure">Versions that were acknowledged, and have their ids.</param>
    /// <param name="unsure">One that a dead gateway did not answer for: it is there wholly, or not at all.</param>
    public async Task AddAsync(ModelVersion[] sure, ModelVersion? unsure = null)
    {
        string key = (unsure ?? sure[0]).Key;
        foreach (S3ObjectVersion listed in (await ListAsync(name, key)).AsEnumerable().Reverse())
        {
            if (listed.Key == key && !Versions.Exists(known => known.Id == listed.VersionId))
            {
                ModelVersion? added = Array.Find(sure, one => one.Id == listed.VersionId) ?? unsure;
                Assert.True(added is not null && !Versions.Contains(added), $"nobody made {key} {listed.VersionId}");
                added.Id = listed.VersionId;
                Versions.Add(added);
                run.Note($"new: {added}");
                await (added.Content is null ? Task.CompletedTask : CheckAsync(added));
            }
        }

        Assert.All(sure, one => Assert.Contains(one, Versions));
        await CheckAsync(key);
    }
}
