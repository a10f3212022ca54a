using System.Runtime.CompilerServices;
using System.Security;
using System.Text;
using Storage.S3Client;
using Storage.S3Client.Credentials;
using Storage.S3Client.Listing;

namespace Storage.Backup;

/// <summary>A bucket of any S3 store, or the objects in it that begin with a prefix.</summary>
public sealed class S3Bucket : IBucket, IDisposable
{
    private const int LongestObject = 1 << 30;

    private readonly HttpMessageInvoker _connections;
    private readonly StoreClient _client;
    private readonly TimeSpan _settling;
    private readonly string _bucket;
    private readonly string _prefix;

    /// <summary>Opens a bucket; nothing is sent yet.</summary>
    /// <param name="address">The bucket.</param>
    /// <param name="prefix">What the names of its objects begin with: empty, or ending in a slash.</param>
    /// <param name="keys">May read, write, list and delete there.</param>
    /// <param name="policy">Time limits and attempts.</param>
    /// <param name="notice">Hears why requests are being repeated; or null.</param>
    public S3Bucket(BucketAddress address, string prefix, IKeySource keys, RetryPolicy policy, Action<string>? notice)
    {
        _connections = StoreClient.NewConnections(usesProxy: true, Encoding.UTF8, address.CaPem);
        _client = new StoreClient(_connections, address, keys, policy, TimeProvider.System)
        {
            Notice = notice,
            Retrying = failure => Retrying?.Invoke(failure is null ? null : Failed("", failure).Message),
        };
        _settling = policy.FirstPause * 6;
        _bucket = address.Bucket;
        _prefix = prefix;
    }

    /// <summary>What errors call the bucket for readers who may not know where it is. They then show neither its name
    /// nor the store's address or words, which may quote the access key. Null lets errors tell all.</summary>
    public string? Alias { get; init; }

    /// <summary>The command that errors under an <see cref="Alias"/> recommend to operators.</summary>
    public string Inquiry { get; init; } = "storage volume backup ls";

    /// <summary>Hears, in the words of an error, why a request is being repeated, and null whenever the store has
    /// answered well. It is called on any thread.</summary>
    public Action<string?>? Retrying { get; init; }

    /// <summary>Opens a bucket as a user names it; nothing is sent yet.</summary>
    /// <param name="place"><c>BUCKET</c> or <c>BUCKET/PREFIX</c>; <c>s3://</c> may stand before it.</param>
    /// <param name="endpoint">URL of the store; null for the one that <see cref="AwsProfile"/> finds.</param>
    /// <param name="credentials">File with keys, as of the AWS CLI; null for <c>$AWS_ACCESS_KEY_ID</c> and
    /// <c>$AWS_SECRET_ACCESS_KEY</c>, else the AWS CLI's own file.</param>
    /// <param name="notice">Hears why requests are being repeated; or null.</param>
    /// <param name="caPem">The store's authorities; null for those of the system.</param>
    /// <exception cref="BackupException">The place makes no sense, or there are no keys.</exception>
    public static S3Bucket Open(
        string place,
        string? endpoint,
        string? credentials,
        Action<string>? notice = null,
        string? caPem = null
    )
    {
        (string bucket, string prefix) = SplitPlace(place);
        try
        {
            var profile = new AwsProfile(credentials);
            return new S3Bucket(
                profile.FindAddress(bucket, endpoint) with
                {
                    CaPem = caPem,
                },
                prefix,
                profile.FindKeys(TimeProvider.System),
                RetryPolicy.Patient,
                notice
            );
        }
        catch (StoreException error)
        {
            throw new BackupException(error.Message, error);
        }
    }

    /// <summary>Reads <c>BUCKET</c> or <c>BUCKET/PREFIX</c>; <c>s3://</c> may stand before it.</summary>
    /// <returns>The bucket, and the prefix: empty, or ending in a slash.</returns>
    /// <exception cref="BackupException">The text names no bucket.</exception>
    public static (string Bucket, string Prefix) SplitPlace(string place)
    {
        string[] parts = (place.StartsWith("s3://", StringComparison.Ordinal) ? place[5..] : place).Split('/', 2);
        string prefix = parts.Length == 1 ? "" : parts[1].Trim('/');
        return parts[0].Length > 0
            ? (parts[0], prefix.Length == 0 ? "" : prefix + "/")
            : throw new BackupException($"'{place}' names no bucket: write BUCKET or BUCKET/PREFIX");
    }

    /// <summary>Creates the bucket, unless it exists.</summary>
    public async Task CreateAsync(CancellationToken cancellation)
    {
        try
        {
            _ = await ListAsync("config", cancellation).AnyAsync(cancellation);
            return;
        }
        catch (BackupException error) when (error.InnerException is StoreException { Code: "NoSuchBucket" })
        {
            // It has to be created.
        }

        // AWS wants every region but its first one named.
        string settings =
            _client.Region == "us-east-1"
                ? ""
                : "<CreateBucketConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><LocationConstraint>"
                    + $"{SecurityElement.Escape(_client.Region)}</LocationConstraint></CreateBucketConfiguration>";
        try
        {
            var request = new StoreRequest(HttpMethod.Put, "") { Body = Encoding.UTF8.GetBytes(settings) };
            await _client.SendAsync(request, cancellation);
        }
        catch (StoreException error)
        {
            if (error.Code != "BucketAlreadyOwnedByYou")
            {
                throw Failed("", error);
            }
        }
    }

    /// <summary>Finds an object that may be too large to be read at once.</summary>
    /// <returns>All of its bytes, as it is now; null if there is no such object.</returns>
    public async Task<ObjectRange?> FindAsync(string name, CancellationToken cancellation)
    {
        try
        {
            HttpResponseMessage answer = (
                await _client.SendAsync(new StoreRequest(HttpMethod.Head, _prefix + name), cancellation)
            ).Message;
            return answer.Content.Headers.ContentLength is { } length
                ? new ObjectRange(
                    _prefix + name,
                    null,
                    answer.Headers.NonValidated.TryGetValues("ETag", out var tag) ? tag.ToString() : "",
                    0,
                    length
                )
                {
                    Modified = answer.Content.Headers.LastModified,
                }
                : throw new StoreException($"{_client.Store} does not tell the object's size");
        }
        catch (StoreException error)
        {
            return error.IsNotFound ? null : throw Failed(name, error);
        }
    }

    /// <summary>Reads a part of what <see cref="FindAsync"/> has found, and fails if that was replaced since.</summary>
    public async Task<byte[]> ReadAsync(ObjectRange found, long offset, int length, CancellationToken cancellation)
    {
        try
        {
            var content = new byte[length];
            await using Stream range = await _client.OpenAsync(
                found with
                {
                    Offset = offset,
                    Length = length,
                },
                cancellation
            );
            await range.ReadExactlyAsync(content, cancellation);
            return content;
        }
        catch (StoreException error)
        {
            throw Failed(found.Key[_prefix.Length..], error);
        }
    }

    /// <inheritdoc/>
    public async Task<byte[]?> TryReadAsync(string name, CancellationToken cancellation)
    {
        try
        {
            var request = new StoreRequest(HttpMethod.Get, _prefix + name) { LongestAnswer = LongestObject };
            return (await _client.SendAsync(request, cancellation)).Body;
        }
        catch (StoreException error)
        {
            return error.IsNotFound ? null : throw Failed(name, error);
        }
    }

    /// <inheritdoc/>
    public async Task<StoreDates> ReadDatesAsync(string name, CancellationToken cancellation)
    {
        try
        {
            var request = new StoreRequest(HttpMethod.Head, _prefix + name);
            HttpResponseMessage answer = (await _client.SendAsync(request, cancellation)).Message;
            return new StoreDates(answer.Headers.Date, answer.Content.Headers.LastModified);
        }
        catch (StoreException error)
        {
            return error.IsNotFound ? default : throw Failed(name, error);
        }
    }

    /// <inheritdoc/>
    public async Task WriteAsync(string name, byte[] content, CancellationToken cancellation)
    {
        try
        {
            await _client.SendAsync(new StoreRequest(HttpMethod.Put, _prefix + name) { Body = content }, cancellation);
        }
        catch (StoreException error)
        {
            throw Failed(name, error);
        }
    }

    /// <inheritdoc/>
    public async Task<bool> TryCreateAsync(string name, byte[] content, CancellationToken cancellation)
    {
        try
        {
            await _client.SendAsync(
                new StoreRequest(HttpMethod.Put, _prefix + name) { Body = content, Headers = [("If-None-Match", "*")] },
                cancellation
            );
            return true;
        }
        catch (StoreException error) when (error.IsUnsupported)
        {
            // The store has no conditional writes. A rival who also found the name free writes within the pause, so
            // both read the same winner afterwards.
            if (await TryReadAsync(name, cancellation) is null)
            {
                await WriteAsync(name, content, cancellation);
                await Task.Delay(_settling, cancellation);
            }
        }
        catch (StoreException error) when (error.Status == 412)
        {
            // What stands there may be our own first attempt, whose answer was lost.
        }
        catch (StoreException error)
        {
            throw Failed(name, error);
        }

        return await TryReadAsync(name, cancellation) is { } found && found.AsSpan().SequenceEqual(content);
    }

    // The request names no version, so a bucket with versions or locks only gets a delete marker.
    /// <inheritdoc/>
    public async Task RemoveAsync(string name, CancellationToken cancellation)
    {
        try
        {
            await _client.SendAsync(new StoreRequest(HttpMethod.Delete, _prefix + name), cancellation);
        }
        catch (StoreException error)
        {
            if (!error.IsNotFound)
            {
                throw Failed(name, error);
            }
        }
    }

    /// <inheritdoc/>
    public IAsyncEnumerable<string> ListAsync(string prefix, CancellationToken cancellation) =>
        ListAsync(prefix, "", cancellation);

    /// <inheritdoc/>
    public async IAsyncEnumerable<string> ListAsync(
        string prefix,
        string after,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        string whole = _prefix + prefix;
        await using IAsyncEnumerator<IReadOnlyList<ListedVersion>> pages = new BucketLister(_client)
            .ListObjectsAsync(whole, after.Length == 0 ? "" : _prefix + after, cancellation)
            .GetAsyncEnumerator(cancellation);
        while (await NextAsync())
        {
            foreach (ListedVersion found in pages.Current)
            {
                // A key that we misread would make its chunk look missing, or its backup's chunks look unused.
                yield return found.Key.StartsWith(whole, StringComparison.Ordinal)
                    ? found.Key[_prefix.Length..]
                    : throw new BackupException(
                        Alias is null
                            ? $"bucket {_bucket}: the store lists '{found.Key}' below '{whole}'"
                            : $"{Alias}: the store lists other objects than it was asked for"
                    );
            }
        }

        async ValueTask<bool> NextAsync()
        {
            try
            {
                return await pages.MoveNextAsync();
            }
            catch (StoreException error)
            {
                throw Failed(prefix, error);
            }
        }
    }

    /// <summary>Closes the connections.</summary>
    public void Dispose() => _connections.Dispose();

    private BackupException Failed(string name, StoreException error)
    {
        // The settings are the first thing that is read, so what fails there is the bucket as a whole.
        bool isOfBucket = name is "" or RepositorySettings.Key || error.IsTransient;
        string what = isOfBucket ? "" : $", {(Alias is null ? _prefix : "")}{name}";
        return new(
            Alias is null
                ? $"bucket {_bucket}{what}: {error.Message}"
                : $"{Alias}{what}: {Outline(error)}; '{Inquiry}' may tell an operator more",
            error
        );
    }

    private static string Outline(StoreException error) =>
        error switch
        {
            { Status: > 0 } => $"the store answers {error.Status} {error.Code}",
            { IsTransient: true } => "the store does not answer",
            { IsUntrusted: true } => "the store's certificate is not trusted; an operator can name its authority with "
                + "'storage volume backup target add --replace --ca-file'",
            _ => "the store cannot be used, or the object was replaced meanwhile",
        };
}
