using System.Net.Http.Headers;
using System.Xml.Linq;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;

namespace Storage.S3.Replication;

/// <summary>Copies versions to buckets of other stores, which give the copies ids of their own. Each copy is looked at
/// after it was sent, and its id is kept for later changes of tags and locks.</summary>
internal sealed class RemoteReplicas(RemoteStores stores, ObjectData data, ClusterSecret secret, TimeProvider time)
{
    /// <summary>Says of a request that it makes a copy, which is not to be copied further.</summary>
    internal const string StatusHeader = "x-amz-replication-status";

    internal const string Replica = "REPLICA";

    private readonly RemoteVersioning _versioning = new(time);

    /// <summary>Copies a version or a delete marker, or brings its copy up to date.</summary>
    /// <param name="source">Its bucket.</param>
    /// <param name="note">Its note in the log.</param>
    /// <param name="entry">The version with all its segments.</param>
    /// <param name="place">The other bucket.</param>
    /// <param name="isOvertaken">Whether a newer version has arrived there.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">The other store refuses it, or the operator has taken the store away.</exception>
    internal async ValueTask<Delivery> CopyAsync(
        BucketRecord source,
        ChangeRecord note,
        ObjectEntry entry,
        ReplicaPlace place,
        Func<ValueTask<bool>> isOvertaken,
        CancellationToken cancellation
    )
    {
        if (await stores.FindAsync(place.Remote, cancellation) is not { } store || !store.Serves(source.Owner))
        {
            throw new S3Exception(S3Error.ServiceUnavailable, $"There is no store '{place.Remote}' any more.");
        }

        // A rule takes such a store for its user, so this rule was meant for a former store of the name.
        if (store.IsForFirstUser)
        {
            throw new S3Exception(
                S3Error.ServiceUnavailable,
                $"The store '{place.Remote}' was added anew: put the rule again, or have the operator add the store "
                    + "with --user."
            );
        }

        if (store.User is null)
        {
            // A rule that release 1.3 took has not reserved its bucket yet.
            await stores.UserOfAsync(place, source.Owner, cancellation);
            if (LeavesBucket(note.Key))
            {
                return new Delivery(new ReplicaReceipt(place.ToString()) { IsFailed = true });
            }
        }

        string key = note.Key;
        ReplicaRights.ExpectReadable(source, key, entry, keepsOwner: false);
        await _versioning.ExpectAsync(store.BucketOf(place.Bucket), cancellation);
        var bucket = new RemoteBucket(store.BucketOf(place.Bucket), time);
        ReplicaReceipt? earlier = ReplicaReceipt.Of(entry, place);
        DateTimeOffset askedAt = time.GetUtcNow();
        RemoteCopy? copy = await RemoteCopy.FindAsync(bucket, key, earlier?.VersionId, cancellation);
        bool isThere = copy is not null && !entry.IsMarker && (earlier?.VersionId is not null || copy.IsOf(entry));
        var receipt = new ReplicaReceipt(place.ToString());
        if (!isThere && (copy?.IsNewerWriteThan(entry, askedAt) == true || await isOvertaken()))
        {
            return new Delivery(receipt with { IsFailed = true });
        }

        isThere = isThere || (note.MayBeSent && copy?.IsUnmarkedCopyOf(entry) == true);

        if (entry.IsMarker)
        {
            await bucket.ChangeAsync(HttpMethod.Delete, key, [], [(StatusHeader, Replica)], null, cancellation);
            return new Delivery(receipt);
        }

        byte[]? opens = entry.Encryption is null ? null : await secret.OpenAsync(entry.Encryption, cancellation);
        var upload = new RemoteUpload(bucket, key, entry, new ObjectReader(data, source.Id, opens), data.Memory);
        copy = isThere ? copy! : await UploadAsync(upload, bucket, key, entry, cancellation);

        // An imported version may have an entity tag that is no checksum, so a difference is checked by the data.
        bool isConfirmed = isThere && earlier?.VersionId is not null;
        if (
            !isConfirmed
            && !copy.HasContentOf(entry, entry.ETag, upload.Parts)
            && !copy.HasContentOf(entry, await upload.ComputeETagAsync(cancellation), upload.Parts)
        )
        {
            // Where the store lets it go, the next attempt sends the version again.
            if (copy.VersionId is { } wrong)
            {
                await bucket.ChangeAsync(HttpMethod.Delete, key, [("versionId", wrong)], [], null, cancellation);
            }

            throw new S3Exception(S3Error.BadDigest, $"{bucket.Address} shows the copy with another size or ETag.");
        }

        bool isHeld = entry.LegalHold == ReplicaLocks.On;
        receipt = receipt with
        {
            VersionId = copy.VersionId,
            IsHoldCopied = (isThere && earlier?.IsHoldCopied == true) || (isHeld && !(isThere && copy.IsHeld)),
        };
        try
        {
            // Locks first: a store that takes no tags still protects the copy.
            await SendLocksAsync(bucket, key, entry, copy, receipt.IsHoldCopied, cancellation);
            receipt = receipt with { IsHoldCopied = receipt.IsHoldCopied && isHeld };
            if (isThere)
            {
                await SendTagsAsync(bucket, key, entry, copy, cancellation);
            }

            return new Delivery(receipt);
        }
        catch (Exception error) when (!cancellation.IsCancellationRequested)
        {
            return new Delivery(receipt with { IsOutdated = true }, error);
        }
    }

    // A store, or a proxy before it, that resolves ".." in paths would put such a key into another user's bucket.
    private static bool LeavesBucket(string key)
    {
        int depth = 0;
        foreach (string segment in key.Split('/'))
        {
            depth += segment switch
            {
                ".." => -1,
                "." or "" => 0,
                _ => 1,
            };
            if (depth < 0)
            {
                return true;
            }
        }

        return false;
    }

    private async ValueTask<RemoteCopy> UploadAsync(
        RemoteUpload upload,
        RemoteBucket bucket,
        string key,
        ObjectEntry entry,
        CancellationToken cancellation
    )
    {
        // Stores refuse a retention that has ended, and any word of a lock in a bucket without object lock.
        ObjectEntry locks = entry with
        {
            Retention = ReplicaLocks.Stronger(null, entry.Retention, time.GetEarliestTime()),
            LegalHold = entry.LegalHold == ReplicaLocks.On ? ReplicaLocks.On : null,
        };
        (string, string)[] headers =
        [
            .. RemoteCopy.HeadersOf(entry),
            .. entry.Tags is { } tags ? new[] { (ObjectTags.Header, tags) } : [],
            .. ObjectLock.HeadersOf(locks),
            .. ObjectEncryption.HeadersOf(entry.Encryption).Select(header => (header.Name, header.Value!)),
        ];
        HttpResponseHeaders answer = await upload.RunAsync(headers, cancellation);
        string? id = answer.TryGetValues(ObjectLookup.VersionHeader, out IEnumerable<string>? ids) ? ids.First() : null;
        return await RemoteCopy.FindAsync(bucket, key, id, cancellation)
            ?? throw new S3Exception(S3Error.BadDigest, $"{bucket.Address} took the version, and does not show it.");
    }

    private async ValueTask SendLocksAsync(
        RemoteBucket bucket,
        string key,
        ObjectEntry entry,
        RemoteCopy copy,
        bool isHoldCopied,
        CancellationToken cancellation
    )
    {
        Retention? there = copy.Retention;
        if (ReplicaLocks.Stronger(there, entry.Retention, time.GetEarliestTime()) is { } wanted && wanted != there)
        {
            // A change of the mode, also to the stricter one, counts as a bypass.
            (string, string)[] bypass =
                there is { Mode: "GOVERNANCE" } && wanted.Mode != there.Mode ? [(ObjectLock.BypassHeader, "true")] : [];
            XElement document = S3Xml.Element(
                "Retention",
                S3Xml.Element("Mode", wanted.Mode),
                S3Xml.Element("RetainUntilDate", S3Xml.Time(wanted.UntilUnixMilliseconds))
            );
            await PutAsync(bucket, key, copy, "retention", bypass, document, cancellation);
        }

        bool isHeld = entry.LegalHold == ReplicaLocks.On;
        if (isHeld ? !copy.IsHeld : isHoldCopied)
        {
            XElement document = S3Xml.Element(
                "LegalHold",
                S3Xml.Element("Status", isHeld ? ReplicaLocks.On : ReplicaLocks.Off)
            );
            await PutAsync(bucket, key, copy, "legal-hold", [], document, cancellation);
        }
    }

    private static async ValueTask SendTagsAsync(
        RemoteBucket bucket,
        string key,
        ObjectEntry entry,
        RemoteCopy copy,
        CancellationToken cancellation
    )
    {
        try
        {
            await PutAsync(bucket, key, copy, "tagging", [], ObjectTags.ToDocument(entry.Tags), cancellation);
        }
        catch (S3Exception error) when (entry.Tags is null && error.Error.Status is 405 or 501)
        {
            // A store without tags has none to take away.
        }
    }

    private static async ValueTask PutAsync(
        RemoteBucket bucket,
        string key,
        RemoteCopy copy,
        string resource,
        (string, string)[] headers,
        XElement document,
        CancellationToken cancellation
    )
    {
        (string, string)[] query = copy.VersionId is { } id ? [(resource, ""), ("versionId", id)] : [(resource, "")];
        await RemoteUpload.SendAsync(bucket, HttpMethod.Put, key, query, headers, document, cancellation);
    }
}
