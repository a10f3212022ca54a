using Microsoft.AspNetCore.Http;
using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Events;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Users;

/// <summary>Carries out an operator's requests in the name of a bucket's owner, without HTTP. They are judged by the
/// rows of <see cref="OperationTable"/>, cause events, and stand in the bucket's access log, as a client's do. What is
/// refused is an <see cref="IOException"/>; a <see cref="FileNotFoundException"/> if something does not
/// exist.</summary>
internal sealed class OwnerRequests(ObjectStack stack)
{
    private const int LargestPage = 1000;

    // What the conditions of policies see. The data may reach the operator over the dashboard's plain HTTP, so a policy
    // that demands TLS refuses these requests.
    private static readonly Dictionary<string, string> s_facts = new()
    {
        ["aws:securetransport"] = "false",
        ["s3:authtype"] = "REST-QUERY-STRING",
        ["s3:signatureversion"] = "AWS4-HMAC-SHA256",
    };

    internal async Task CreateBucketAsync(OwnedBucket bucket, CancellationToken cancellation)
    {
        try
        {
            using QuotaReservation room = await stack.Quotas.ReserveBucketAsync(
                bucket.Owner,
                bucket.Name,
                cancellation
            );
            await stack.Buckets.CreateAsync(bucket.Name, bucket.Owner, cancellation);
        }
        catch (Exception error) when (IsExpected(error))
        {
            throw Refusal(error);
        }
    }

    internal Task RemoveBucketAsync(OwnedBucket bucket, CancellationToken cancellation) =>
        RunAsync(
            Access(S3Action.DeleteBucket, bucket, ""),
            () => true,
            (found, _) => stack.Buckets.RemoveAsync(found, cancellation).AsTask(),
            cancellation
        );

    /// <summary>False if there is no such object. Unlike <c>DeleteObject</c> it then makes no delete marker.</summary>
    internal async Task<bool> RemoveObjectAsync(OwnedBucket bucket, string key, CancellationToken cancellation)
    {
        bool wasThere = false;
        await RunAsync(
            Access(S3Action.DeleteObject, bucket, key),
            () => true,
            async (found, outcome) =>
            {
                if (await stack.Index.FindAsync(found, key, cancellation) is not { Entry.IsMarker: false })
                {
                    return;
                }

                wasThere = true;
                Removal removal = await stack.Changes.DeleteAsync(
                    found,
                    key,
                    null,
                    bucket.Owner,
                    RemovalCondition.None,
                    cancellation
                );
                outcome.AddRemoved(key, removal.VersionId, removal.IsMarker);
            },
            cancellation
        );
        return wasThere;
    }

    internal Task DestroyObjectAsync(OwnedBucket bucket, string key, CancellationToken cancellation) =>
        RunAsync(
            Access(S3Action.DeleteObject, bucket, key),
            () => true,
            async (found, outcome) =>
            {
                ObjectEntry? entry = await stack.Index.FindWholeAsync(found, key, null, cancellation, false);
                Removal removal = await stack.Changes.DeleteAsync(
                    found,
                    key,
                    null,
                    bucket.Owner,
                    RemovalCondition.None,
                    cancellation
                );
                outcome.AddRemoved(key, removal.VersionId, removal.IsMarker);

                // The index has noted the data as garbage, so a collector removes what is left if this is cut off.
                if (entry is { IsMarker: false, IsSmall: false } && !removal.IsMarker)
                {
                    foreach (Segment segment in entry.Segments)
                    {
                        await Chunks.RemoveAsync(stack.Data.Pool, found.Id, segment, cancellation);
                    }
                }
            },
            cancellation
        );

    internal async Task PutAsync(
        OwnedBucket bucket,
        string key,
        Stream content,
        long length,
        CancellationToken cancellation
    )
    {
        using var body = PayloadReader.Unsigned(content, length);
        await RunAsync(
            Access(S3Action.PutObject, bucket, key).With("s3:objectcreationoperation", "true"),
            () => body.IsRepeatable,
            async (found, outcome) =>
                outcome.Add(key, await stack.Put.StoreAsync(found, key, null, body, cancellation)),
            cancellation
        );
    }

    internal Task GetAsync(OwnedBucket bucket, string key, Func<Stream> open, CancellationToken cancellation)
    {
        Stream? destination = null;
        return RunAsync(
            Access(S3Action.GetObject, bucket, key),
            () => destination is null,
            async (found, outcome) =>
            {
                ObjectEntry entry = await ObjectLookup.OpenAsync(stack.Index, found, key, null, cancellation);
                outcome.Add(key, entry);
                byte[]? secret = await stack.Encryption.OpenWithoutCustomerKeyAsync(entry.Encryption, cancellation);
                destination = open();
                if (entry.IsSmall)
                {
                    await destination.WriteAsync(ObjectData.ContentOf(entry.Segments[0], secret), cancellation);
                    return;
                }

                var sink = new StreamSink(destination, stack.Data.Memory);
                await new ObjectReader(stack.Data, found.Id, secret).ReadAsync(
                    entry.Segments,
                    0,
                    entry.Size,
                    sink,
                    cancellation
                );
                await sink.ReadyAsync(cancellation);
            },
            cancellation
        );
    }

    /// <summary>Changes a bucket's settings, if its owner may take an action.</summary>
    internal Task ChangeAsync(
        OwnedBucket bucket,
        S3Action action,
        Func<Settings.BucketSettings, Settings.BucketSettings> change,
        CancellationToken cancellation
    ) =>
        RunAsync(
            // No object's data passes, and a policy that demands TLS must not lock the operator out of its own change.
            Access(action, bucket, "") with
            {
                Facts = new Dictionary<string, string>(s_facts) { ["aws:securetransport"] = "true" },
            },
            () => true,
            async (found, _) => await stack.Buckets.ChangeAsync(found, change, cancellation),
            cancellation
        );

    /// <inheritdoc cref="OperatorSettings.SetDialectAsync"/>
    internal Task SetDialectAsync(OwnedBucket bucket, bool isMinio, CancellationToken cancellation) =>
        RunAsync(
            // The dialect decides which keys a policy judges, so it takes the right to change the policy.
            Access(S3Action.PutBucketPolicy, bucket, "") with
            {
                Facts = new Dictionary<string, string>(s_facts) { ["aws:securetransport"] = "true" },
            },
            () => true,
            async (found, _) =>
            {
                if (isMinio)
                {
                    await stack.IndexPool.ExpectLevelAsync(Cluster.FormatLevel.S3FormerNames, cancellation);
                    var listing = new BucketListing(stack.IndexPool, found);
                    if ((await listing.ListVersionsAsync("/", "", "", "", 1, cancellation)).Objects is [var first, ..])
                    {
                        throw new S3Exception(
                            S3Error.InvalidRequest,
                            $"no request could name '{first.Key}' any more; first rename keys with a leading slash"
                        );
                    }

                    if ((await listing.ListUploadsAsync("/", "", ("", ""), 1, cancellation)).Uploads is [var open, ..])
                    {
                        throw new S3Exception(
                            S3Error.InvalidRequest,
                            $"no request could name the unfinished upload of '{open.Key}' any more; first abort "
                                + "the uploads of keys with a leading slash"
                        );
                    }
                }

                await stack.Buckets.ChangeAsync(
                    found,
                    settings =>
                        settings.With(Settings.MinioDialect.Setting, isMinio ? Settings.MinioDialect.Name : null),
                    cancellation
                );
            },
            cancellation
        );

    /// <summary>Lists a page of the objects and folders directly below a prefix.</summary>
    internal async Task<ListingPage> ListAsync(
        OwnedBucket bucket,
        string prefix,
        string after,
        CancellationToken cancellation
    )
    {
        ListingPage? page = null;
        await RunAsync(
            Access(S3Action.ListObjects, bucket, "").With("s3:prefix", prefix).With("s3:delimiter", "/"),
            () => true,
            async (found, _) =>
                page = await new BucketListing(stack.IndexPool, found).ListAsync(
                    prefix,
                    "/",
                    after,
                    LargestPage,
                    cancellation
                ),
            cancellation
        );
        return page!;
    }

    private static BucketAccess Access(S3Action action, OwnedBucket bucket, string key) =>
        new(new Caller(bucket.Owner), action, bucket.Name, key, ExpectedOwner: bucket.Owner) { Facts = s_facts };

    private static bool IsExpected(Exception error) =>
        error is S3Exception or MalformedDataException or ObjectDisposedException;

    private static IOException Refusal(Exception error) =>
        error is S3Exception { Error.Status: StatusCodes.Status404NotFound }
            ? new FileNotFoundException(error.Message, error)
            : new IOException(error.Message, error);

    private async Task RunAsync(
        BucketAccess access,
        Func<bool> isRepeatable,
        Func<BucketRecord, RequestOutcome, Task> serve,
        CancellationToken cancellation
    )
    {
        DateTimeOffset began = stack.Time.GetUtcNow();
        string id = RandomText.Hex(16);
        string method = OperationTable.Of(access.Action).Method;
        int status = method == HttpMethods.Delete ? StatusCodes.Status204NoContent : StatusCodes.Status200OK;
        var outcome = new RequestOutcome { Access = access };
        try
        {
            BucketIndex.CheckLength(access.Key);
            await stack.Buckets.UseAsync(
                access with
                {
                    Found = bucket => outcome.Bucket = bucket,
                },
                bucket => serve(bucket, outcome),
                isRepeatable,
                cancellation
            );
            await stack.Notifier.StoreAsync(new EventOrigin(id, null, IsForm: false), outcome);
        }
        catch (Exception error)
        {
            S3Error cause = (error as S3Exception)?.Error ?? S3Error.InternalError;
            (status, outcome.Error) = (cause.Status, cause.Code);
            if (IsExpected(error))
            {
                throw Refusal(error);
            }

            throw;
        }
        finally
        {
            string line = $"{method} {S3Uri.Encode($"/{access.Bucket}/{access.Key}", keepSlash: true)}";
            long sent =
                status == StatusCodes.Status200OK && access.Action == S3Action.GetObject
                    ? outcome.Objects[^1].Entry!.Size
                    : 0;
            stack.Log.Add(new RequestSummary(id, method, line, status, sent), outcome, began);
        }
    }
}
