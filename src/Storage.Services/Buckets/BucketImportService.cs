using System.Runtime.CompilerServices;
using Storage.Contracts;
using Storage.S3.Backend;
using Storage.S3.Import;
using Storage.S3.Protocol;
using Storage.S3Client.Credentials;

namespace Storage.Services;

/// <summary>Buckets to move here from another S3 store.</summary>
/// <param name="Url">The other store, <c>http://HOST:PORT</c>.</param>
/// <param name="Buckets">The names of the buckets there.</param>
/// <param name="Keys">Gives the keys of the other store; it is asked again for each bucket.</param>
/// <param name="Region">The region that the other store expects.</param>
public sealed record ImportBucketsRequest(string Url, IReadOnlyList<string> Buckets, IKeySource Keys, string Region)
{
    /// <summary>The name here of the only bucket; null for the names that the buckets have there.</summary>
    public string? To { get; init; }

    /// <summary>The user who gets the buckets; null for the cluster's only user.</summary>
    public string? User { get; init; }

    /// <summary>Also takes objects whose ETag is not the checksum of their data, and objects whose tags or locks the
    /// keys may not read.</summary>
    public bool AcceptUnverified { get; init; }

    /// <summary>Is told how far the bucket of a name here is; called on any thread.</summary>
    public Action<string, ImportProgress> Progress { get; init; } = static (_, _) => { };

    /// <summary>Is told why requests for the bucket of a name here are repeated; called on any thread.</summary>
    public Action<string, string> Notice { get; init; } = static (_, _) => { };
}

/// <summary>Moves buckets here from other S3 stores. The work lasts as long as the call, and the same call goes on
/// after a stop. It is no job of the cluster, so the API does not offer it.</summary>
public sealed class BucketImportService
{
    private readonly S3Context _s3;

    internal BucketImportService(S3Context s3) => _s3 = s3;

    /// <summary>Imports buckets one after the other. Only operators may, because this process and the gateways
    /// connect to the store's address.</summary>
    /// <returns>A result for each bucket as it ends. Of several buckets, one that fails does not stop the
    /// others.</returns>
    /// <exception cref="ServiceException">The request is refused, or its only bucket has failed.</exception>
    public async IAsyncEnumerable<BucketImport> ImportAsync(
        ImportBucketsRequest request,
        Caller caller,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await _s3.Rights.RequireOperatorAsync(caller, cancellation);
        if (request.To is not null && request.Buckets.Count > 1)
        {
            throw S3Fields.Invalid("--to names one bucket: import the others by themselves.");
        }

        Uri endpoint = S3Fields.Address(request.Url);
        string owner = await _s3.RunAsync(
            caller,
            () => _s3.FindOwnerAsync(request.User, "buckets", cancellation),
            cancellation
        );
        var import = new S3Import(_s3.Client, _s3.Options, TimeProvider.System);
        foreach (string there in request.Buckets)
        {
            yield return await _s3.RunAsync(caller, () => ImportOneAsync(there), cancellation);
        }

        async Task<BucketImport> ImportOneAsync(string there)
        {
            string here = request.To ?? there;
            StoreKeys keys = await request.Keys.GetAsync(cancellation);
            var pair = new AccessKeyPair(keys.AccessKey, keys.SecretKey);
            var one = new ImportRequest(endpoint, there, here, owner, pair, request.Region)
            {
                SessionToken = keys.SessionToken,
                AcceptsUnverified = request.AcceptUnverified,
                Notice = text => request.Notice(here, text),
            };
            try
            {
                return Describe(here, await import.RunAsync(one, now => request.Progress(here, now), cancellation));
            }
            catch (Exception error) when (error is InvalidOperationException or S3Exception or IOException)
            {
                return request.Buckets.Count == 1
                    ? throw new ServiceException(ErrorCode.Refused, error.Message, error)
                    : new BucketImport
                    {
                        Bucket = here,
                        Failed = true,
                        Problems = { error.Message },
                    };
            }
        }
    }

    private static BucketImport Describe(string bucket, ImportReport report) =>
        new()
        {
            Bucket = bucket,
            Complete = report.IsComplete,
            Objects = report.Progress.Objects,
            Bytes = report.Progress.Bytes,
            ObjectsHere = report.Progress.ObjectsHere,
            BytesHere = report.Progress.BytesHere,
            NotCompared = report.NotCompared,
            Differences = report.Differences,
            ChangedHere = report.ChangedHere,
            RemovedThere = report.RemovedThere,
            Problems = { report.Problems },
        };
}
