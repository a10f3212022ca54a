using System.Text;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Users;

/// <summary>Tells from other records whether one that is left in only one place was removed. That happens without a
/// loss of the record if a PG goes back to an older copy, or if a command of release 1.5 removes the first place
/// alone. A bucket, a user or an access key must not come back then.</summary>
internal sealed class RemovalTraces(Pool pool)
{
    /// <summary>Whether a record was removed. In doubt it was not.</summary>
    /// <param name="record">The record's object.</param>
    /// <param name="data">The data of the place that is left.</param>
    /// <param name="isOlder">Whether that place is an older copy.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask<bool> ShowAsync(string record, byte[] data, bool isOlder, CancellationToken cancellation)
    {
        try
        {
            return await JudgeAsync(record, data, isOlder, cancellation);
        }
        catch (S3Exception error) when (error.Error == S3Error.DataLost)
        {
            return false; // the other record is lost too, and is named by itself
        }
    }

    private async ValueTask<bool> JudgeAsync(
        string record,
        byte[] data,
        bool isOlder,
        CancellationToken cancellation
    ) =>
        record.Split('.', 2) switch
        {
            // A reserved name, or the last step of a removal.
            ["bucket" or "key" or "user", _] when data.Length == 0 => isOlder,
            ["bucket", _] => await IsGoneAsync(Json.Read(data, RecordContext.Default.BucketRecord), cancellation),
            ["key", var key] => !await new UserStore(pool, pool.Time).IsHeldAsync(
                key,
                Json.Read(data, RecordContext.Default.KeyRecord),
                cancellation
            ),
            ["user", _] => await IsGoneAsync(Json.Read(data, RecordContext.Default.S3User), cancellation),
            ["iam", var account] => await HasEndedAsync(account, cancellation),
            ["email", _] => await UserStore.ReadAsync(pool, Encoding.UTF8.GetString(data), cancellation) is null,
            _ => false,
        };

    // A removal closes all shards, and takes the bucket from its owner's list at the end.
    private async ValueTask<bool> IsGoneAsync(BucketRecord bucket, CancellationToken cancellation)
    {
        foreach (string shard in bucket.Layout.AllShards)
        {
            if ((await RecordPlace.LookAsync(pool, shard, cancellation)).Stage == "open")
            {
                return false;
            }
        }

        return await UserStore.ReadAsync(pool, bucket.Owner, cancellation) is null
            ? await HasEndedAsync(bucket.Owner, cancellation)
            : !await new OwnedBuckets(pool).NamesAsync(bucket, cancellation);
    }

    // A user who was made before format level 6 has no number, although an earlier one of its id may have been removed.
    // A removal has taken the user's keys too.
    private async ValueTask<bool> IsGoneAsync(S3User user, CancellationToken cancellation)
    {
        if (await new Incarnations(pool).FindNextAsync(user.FullId, cancellation) <= user.Incarnation)
        {
            return false;
        }

        foreach (AccessKeyPair key in user.Incarnation == 0 ? user.Keys : [])
        {
            if ((await RecordPlace.LookAsync(pool, UserStore.KeyPrefix + key.AccessKey, cancellation)).State == "")
            {
                return false;
            }
        }

        return true;
    }

    private async ValueTask<bool> HasEndedAsync(string account, CancellationToken cancellation) =>
        await new Incarnations(pool).FindNextAsync(account, cancellation) > 0
        && await UserStore.ReadAsync(pool, account, cancellation) is null;
}
