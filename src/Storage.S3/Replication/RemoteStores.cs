using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Serialization;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Remote;
using Storage.Wire;

namespace Storage.S3.Replication;

/// <summary>Another S3 store that gateways may copy objects to.</summary>
public sealed record RemoteStore : IVersioned
{
    /// <summary>Format version of the record.</summary>
    public int Version { get; init; } = 1;

    /// <summary>Its name in replication rules.</summary>
    public required string Name { get; init; }

    /// <summary>Its address, <c>http://HOST:PORT</c>.</summary>
    public required string Endpoint { get; init; }

    /// <summary>The region that it expects.</summary>
    public required string Region { get; init; }

    /// <summary>The user whose buckets may use it, or null for all.</summary>
    public string? User { get; init; }

    /// <summary>Without a <see cref="User"/>: the first user whose rule names it becomes that, and no other may use
    /// it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsForFirstUser { get; init; }

    /// <summary>What requests to it are signed with.</summary>
    public required AccessKeyPair Keys { get; init; }

    /// <summary>The authorities that vouch for the store, as PEM; null for those of the system.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? CaPem { get; init; }

    internal bool Serves(string owner) => User is null || User == owner;

    /// <summary>Whether the other side cannot tell requests under this name from those under another.</summary>
    internal bool IsSameAs(RemoteStore other) =>
        Endpoint.Equals(other.Endpoint, StringComparison.OrdinalIgnoreCase) && Keys.AccessKey == other.Keys.AccessKey;

    internal StoreAddress BucketOf(string bucket) =>
        new(Endpoint, bucket, Region, Keys.AccessKey, Keys.SecretKey, CaPem: CaPem);
}

/// <summary>The stores that operators let gateways copy to: entries of the object <c>remotes</c>. Entries
/// <c>NAME:BUCKET</c> of <c>remotes.users</c> say who replicates to a bucket of a store that is open to all
/// users.</summary>
internal sealed class RemoteStores(Pool pool)
{
    private const string ObjectName = "remotes";
    private const string UsersName = "remotes.users";

    /// <summary>Lets a user replicate to a bucket of another store. The operator's keys write there, so the store
    /// cannot keep one user from overwriting or hiding another's copies: each bucket there serves one user.</summary>
    /// <param name="place">The store and its bucket.</param>
    /// <param name="user">The user.</param>
    /// <param name="takes">Reserves what is free for the user. Otherwise nothing is changed.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">The store does not exist or is another user's, or its bucket is.</exception>
    internal async ValueTask ExpectUsableAsync(
        ReplicaPlace place,
        string user,
        bool takes,
        CancellationToken cancellation
    )
    {
        byte[] name = Encoding.UTF8.GetBytes(place.Remote);
        while (true)
        {
            byte[]? raw = await pool.GetOmapAsync(ObjectName, name, cancellation);
            RemoteStore? store = raw is null ? null : Json.Read(raw, RecordContext.Default.RemoteStore);
            if (store is null || !store.Serves(user))
            {
                throw new S3Exception(
                    S3Error.InvalidArgument,
                    $"The operator has given you no store '{place.Remote}' (storage s3 remote add --user)."
                );
            }

            if (store is { User: null, IsForFirstUser: false })
            {
                if (await UserOfAsync(place, takes ? user : null, cancellation) is { } other && other != user)
                {
                    throw Taken(place);
                }

                return;
            }

            byte[] mine = Json.Write(
                store with
                {
                    User = user,
                    IsForFirstUser = false,
                },
                RecordContext.Default.RemoteStore
            );
            if (store.User is not null || !takes || await TryReplaceAsync(ObjectName, name, raw!, mine, cancellation))
            {
                return;
            }
        }
    }

    /// <summary>Refuses destinations that rules of other users name. Reservations miss the rules that release 1.3 took,
    /// those that are older than their store's present entry, and those that reach a store by another name.</summary>
    /// <param name="places">Buckets of other stores.</param>
    /// <param name="user">Who wants to replicate there.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">Another user replicates to one of them.</exception>
    internal async ValueTask ExpectUnusedAsync(ReplicaPlace[] places, string user, CancellationToken cancellation)
    {
        List<RemoteStore> stores =
            places.Length == 0 ? [] : await ListAsync("", cancellation).ToListAsync(cancellation);
        var aliases = (
            from place in places
            join store in stores on place.Remote equals store.Name
            from alias in stores
            where alias.IsSameAs(store) && alias.User != user
            select (Wanted: place, Store: alias)
        ).ToLookup(one => one.Wanted with { Remote = one.Store.Name });
        if (aliases.Count == 0)
        {
            return;
        }

        await foreach ((_, BucketRecord other) in ListReplicatingAsync(cancellation))
        {
            if (other.Owner == user)
            {
                continue;
            }

            foreach (
                (ReplicaPlace wanted, RemoteStore store) in ReplicationRule
                    .Of(other.Settings)
                    .SelectMany(rule => aliases[rule.Destination])
            )
            {
                if (store.Serves(other.Owner))
                {
                    throw Taken(wanted);
                }
            }
        }
    }

    /// <summary>Names the buckets whose rules replicate to a store.</summary>
    internal ValueTask<List<string>> ListSourcesAsync(string store, CancellationToken cancellation) =>
        ListReplicatingAsync(cancellation)
            .Where(one => ReplicationRule.Of(one.Bucket.Settings).Any(rule => rule.Destination.Remote == store))
            .Select(one => one.Name)
            .ToListAsync(cancellation);

    /// <summary>The user who replicates to a bucket of a store that is open to all.</summary>
    /// <param name="place">The store and its bucket.</param>
    /// <param name="first">Who becomes that user if there is none yet; or null.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask<string?> UserOfAsync(ReplicaPlace place, string? first, CancellationToken cancellation)
    {
        byte[] key = Encoding.UTF8.GetBytes(place.ToString());
        byte[]? user;
        while ((user = await pool.GetOmapAsync(UsersName, key, cancellation)) is null && first is not null)
        {
            await TryReplaceAsync(UsersName, key, [], Encoding.UTF8.GetBytes(first), cancellation);
        }

        return user is null ? null : Encoding.UTF8.GetString(user);
    }

    internal async ValueTask<RemoteStore?> FindAsync(string name, CancellationToken cancellation) =>
        await pool.GetOmapAsync(ObjectName, Encoding.UTF8.GetBytes(name), cancellation) is { } data
            ? Json.Read(data, RecordContext.Default.RemoteStore)
            : null;

    internal IAsyncEnumerable<RemoteStore> ListAsync(string after, CancellationToken cancellation) =>
        pool.EnumerateOmapAsync(ObjectName, "", 1000, cancellation, after)
            .Select(entry => Json.Read(entry.Value, RecordContext.Default.RemoteStore));

    internal ValueTask SetAsync(RemoteStore store, CancellationToken cancellation) =>
        ChangeAsync(
            new ObjectOperation().Add(
                OperationCode.SetOmap,
                key: Encoding.UTF8.GetBytes(store.Name),
                value: Json.Write(store, RecordContext.Default.RemoteStore)
            ),
            cancellation
        );

    internal async ValueTask RemoveAsync(string name, CancellationToken cancellation)
    {
        ObjectOperation users = new ObjectOperation().Add(
            OperationCode.RemoveOmapRange,
            key: Encoding.UTF8.GetBytes(name + ":"),
            value: Encoding.UTF8.GetBytes(name + ";")
        );
        if (await pool.ExecuteAsync(UsersName, users, cancellation) is { Code: not ResultCode.NotFound } result)
        {
            result.ThrowUnlessOk(UsersName);
        }

        await ChangeAsync(
            new ObjectOperation().Add(OperationCode.RemoveOmap, key: Encoding.UTF8.GetBytes(name)),
            cancellation
        );
    }

    /// <summary>Takes its stores, and its buckets of stores that are open to all, from a user who is being removed.
    /// They serve nobody until an operator adds the store again, since they still hold that user's copies.</summary>
    internal async ValueTask WithdrawAsync(string user, CancellationToken cancellation)
    {
        string removed = user + " (removed)"; // no id has a space
        await foreach ((byte[] name, byte[] raw) in pool.EnumerateOmapAsync(ObjectName, "", 1000, cancellation))
        {
            if (Json.Read(raw, RecordContext.Default.RemoteStore) is { } store && store.User == user)
            {
                byte[] after = Json.Write(store with { User = removed }, RecordContext.Default.RemoteStore);
                await TryReplaceAsync(ObjectName, name, raw, after, cancellation); // else an operator has replaced it
            }
        }

        await foreach ((byte[] place, byte[] raw) in pool.EnumerateOmapAsync(UsersName, "", 1000, cancellation))
        {
            if (Encoding.UTF8.GetString(raw) == user)
            {
                await TryReplaceAsync(UsersName, place, raw, Encoding.UTF8.GetBytes(removed), cancellation);
            }
        }
    }

    private static S3Exception Taken(ReplicaPlace place) =>
        new(S3Error.AccessDenied, $"Another user replicates to {place}. Choose another bucket of that store.");

    private async IAsyncEnumerable<(string Name, BucketRecord Bucket)> ListReplicatingAsync(
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await foreach (string name in new WorkLists(pool).ListAsync(WorkLists.Replication, cancellation))
        {
            if (await FindBucketAsync(name, cancellation) is { } bucket)
            {
                yield return (name, bucket);
            }
        }
    }

    private async ValueTask<BucketRecord?> FindBucketAsync(string name, CancellationToken cancellation)
    {
        try
        {
            return (await new BucketNames(pool).ReadAsync(name, cancellation)).Bucket;
        }
        catch (MalformedDataException)
        {
            return null; // it replicates nothing, and the replicator's log says so
        }
    }

    private async ValueTask<bool> TryReplaceAsync(
        string objectName,
        byte[] key,
        byte[] before,
        byte[] after,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: key, value: before)
            .Add(OperationCode.SetOmap, key: key, value: after);

        // Replacing an entry takes no room, and the removal of a user must work in a full cluster.
        PoolResult result = await pool.ExecuteAsync(objectName, operation, cancellation, evenIfFull: before.Length > 0);
        if (result.Code != ResultCode.GuardFailed)
        {
            result.ThrowUnlessOk(objectName);
        }

        return result.IsOk;
    }

    private async ValueTask ChangeAsync(ObjectOperation operation, CancellationToken cancellation) =>
        (await pool.ExecuteAsync(ObjectName, operation, cancellation)).ThrowUnlessOk("remote stores");
}
