using Storage.Client;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Iam;
using Storage.S3.Kms;
using Storage.S3.Metering;
using Storage.S3.Protocol;
using Storage.S3.Replication;

namespace Storage.S3.Users;

/// <summary>What an operator does with users and buckets beside making them: keys, policies, quotas, usage.</summary>
public sealed class S3Admin
{
    private readonly Pool _pool;
    private readonly UserStore _users;
    private readonly IdentityStore _identities;
    private readonly BucketStore _buckets;
    private readonly OwnedBuckets _owned;
    private readonly UsageCounter _counter;
    private readonly RemoteStores _remotes;

    /// <summary>Opens the users of a cluster.</summary>
    /// <param name="client">A client that may be called from any thread.</param>
    /// <param name="options">The index pool's name.</param>
    /// <param name="time">The clock.</param>
    public S3Admin(IObjectClient client, S3Options options, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(options);
        Pool pool = _pool = Pool.OfIndex(client, options, time);
        _users = new UserStore(client, options, time);
        _identities = new IdentityStore(pool, time);
        _buckets = new BucketStore(pool, options, time);
        _owned = new OwnedBuckets(pool);
        _counter = new UsageCounter(pool);
        _remotes = new RemoteStores(pool);
        EncryptionKeys = new KeyService(client, options, time);
    }

    /// <summary>The keys of server-side encryption with a key service.</summary>
    public KeyService EncryptionKeys { get; }

    /// <summary>Gives a user another key pair.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="requestId">Calls with the same id give the same pair; null for a new pair each time.</param>
    /// <returns>The pair.</returns>
    /// <exception cref="S3AdminException">There is no such user, or it has 100 keys.</exception>
    public async ValueTask<AccessKeyPair> CreateKeyAsync(
        string user,
        CancellationToken cancellation,
        string? requestId = null
    )
    {
        try
        {
            return await _users.AddKeyAsync(user, null, cancellation, requestId);
        }
        catch (IamException error)
        {
            throw new S3AdminException(S3AdminProblem.Refused, error.Message, error);
        }
    }

    /// <summary>Removes a key of a user; gateways refuse it after 10 seconds.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="accessKey">The key.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is removed.</returns>
    /// <exception cref="S3AdminException">There is no such user, or it has no such key.</exception>
    public async ValueTask RemoveKeyAsync(string user, string accessKey, CancellationToken cancellation)
    {
        S3User found = await ExpectAsync(user, cancellation);

        // A removal that was cut off has taken the key from the user's record, but the key still works.
        if (
            !found.Keys.Any(key => key.AccessKey == accessKey)
            && !await _users.IsOwnKeyAsync(user, accessKey, cancellation)
        )
        {
            throw new S3AdminException(S3AdminProblem.NotFound, $"user '{user}' has no key '{accessKey}'");
        }

        await _users.RemoveKeyAsync(user, accessKey, cancellation);
    }

    /// <summary>Lists the policies that a user was given, which hold for all buckets.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Policies by name, as JSON.</returns>
    public async ValueTask<IReadOnlyDictionary<string, string>> ListPoliciesAsync(
        string user,
        CancellationToken cancellation
    ) => (await _identities.TryFindAsync(CallerStore.Everybody, IdentityKind.User, user, cancellation))?.Policies ?? [];

    /// <summary>Gives a user a policy in place of one with the same name, or takes it away.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="name">The policy's name, of up to 128 characters.</param>
    /// <param name="policy">The policy, or null to remove it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is done; gateways obey after 10 seconds.</returns>
    /// <exception cref="S3AdminException">There is no such user, or the policy is refused.</exception>
    public async ValueTask SetPolicyAsync(string user, string name, string? policy, CancellationToken cancellation)
    {
        await ExpectAsync(user, cancellation);
        if (policy is not null && name.Length > IamLimits.PolicyNameLength)
        {
            throw new S3AdminException(
                S3AdminProblem.Invalid,
                $"a policy's name has at most {IamLimits.PolicyNameLength} characters"
            );
        }

        try
        {
            if (policy is not null)
            {
                PolicyDocument.ParseNew(policy, PolicyKind.Identity);
            }

            await _identities.FindGrantsAsync(user, cancellation);
            await _identities.ChangeAsync(
                CallerStore.Everybody,
                IdentityKind.User,
                user,
                identity => identity.WithPolicy(name, policy),
                cancellation
            );
        }
        catch (Exception error) when (error is S3Exception { Error.Status: 400 } or IamException)
        {
            S3AdminProblem problem = error is IamException { Status: not 400 }
                ? S3AdminProblem.Refused
                : S3AdminProblem.Invalid;
            throw new S3AdminException(problem, error.Message, error);
        }
    }

    /// <summary>Limits what a user may store.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="quota">The limits.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The limits that were replaced. Gateways obey the new ones after 10 seconds.</returns>
    /// <exception cref="S3AdminException">There is no such user.</exception>
    public async ValueTask<S3Quota> SetUserQuotaAsync(string user, S3Quota quota, CancellationToken cancellation)
    {
        S3Quota? before = (await ExpectAsync(user, cancellation)).Quota;
        await _users.ChangeAsync(user, one => one with { Quota = quota }, cancellation);
        return before ?? S3Quota.None;
    }

    /// <summary>Limits what a bucket may hold.</summary>
    /// <param name="bucket">Its name.</param>
    /// <param name="quota">The limits.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The limits that were replaced, when all gateways obey the new ones.</returns>
    /// <exception cref="S3Exception">There is no such bucket.</exception>
    public async ValueTask<S3Quota> SetBucketQuotaAsync(string bucket, S3Quota quota, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(quota);
        string? text = quota is { MaxBytes: null, MaxObjects: null } ? null : QuotaKeeper.ToText(quota);
        BucketRecord before = await _buckets.FindNowAsync(bucket, cancellation);
        S3Quota replaced = QuotaKeeper.Of(before.Settings) ?? S3Quota.None;
        await _buckets.ChangeAsync(before, settings => settings.With(QuotaKeeper.Setting, text), cancellation);
        return replaced;
    }

    /// <summary>Counts what a user's buckets hold.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="after">The list begins behind the bucket of this name; empty for the first bucket.</param>
    /// <param name="most">How many buckets are counted at most.</param>
    /// <returns>Bucket by bucket, in the order of their names.</returns>
    /// <exception cref="S3AdminException">There is no such user.</exception>
    public async ValueTask<IReadOnlyList<S3Usage>> CountAsync(
        string user,
        CancellationToken cancellation,
        string after = "",
        int most = int.MaxValue
    )
    {
        await ExpectAsync(user, cancellation);
        var usage = new List<S3Usage>();
        foreach (BucketRecord bucket in await _owned.ListRecordsAsync(user, cancellation, after, most))
        {
            usage.Add(await _counter.CountAsync(bucket, cancellation));
        }

        return usage;
    }

    /// <summary>Reads what was done with a user's buckets; requests show after 10 seconds.</summary>
    /// <param name="user">Id, or TENANT$ID.</param>
    /// <param name="month">Any day of the month, UTC; 13 are kept.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>By the buckets' names, also of those that are gone.</returns>
    public async ValueTask<IReadOnlyDictionary<string, S3Activity>> ReadActivityAsync(
        string user,
        DateOnly month,
        CancellationToken cancellation
    ) => await UsageBook.ReadAsync(_pool, user, month, cancellation);

    /// <summary>Lets gateways copy objects to another store, in place of one of the same name.</summary>
    /// <param name="store">The store.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is done.</returns>
    /// <exception cref="S3AdminException">Its user does not exist.</exception>
    public async ValueTask SetRemoteAsync(RemoteStore store, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(store);
        if (store.User is { } user)
        {
            await ExpectAsync(user, cancellation);
        }

        await _remotes.SetAsync(store, cancellation);
    }

    /// <summary>Finds a store that gateways may copy objects to; null if there is none of that name.</summary>
    public ValueTask<RemoteStore?> FindRemoteAsync(string name, CancellationToken cancellation) =>
        _remotes.FindAsync(name, cancellation);

    /// <summary>Lists the stores that gateways may copy objects to, in the order of their names.</summary>
    /// <param name="after">The list begins behind this name; empty for the first store.</param>
    /// <param name="cancellation">Gives up.</param>
    public IAsyncEnumerable<RemoteStore> ListRemotesAsync(string after, CancellationToken cancellation) =>
        _remotes.ListAsync(after, cancellation);

    /// <summary>Takes such a store away; what was not copied yet waits until there is one of that name again.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is done.</returns>
    /// <exception cref="S3AdminException">There is none.</exception>
    public async ValueTask RemoveRemoteAsync(string name, CancellationToken cancellation)
    {
        if (await _remotes.FindAsync(name, cancellation) is null)
        {
            throw new S3AdminException(S3AdminProblem.NotFound, $"there is no store '{name}'");
        }

        await _remotes.RemoveAsync(name, cancellation);
    }

    private async ValueTask<S3User> ExpectAsync(string user, CancellationToken cancellation) =>
        await _users.FindAsync(user, cancellation) ?? throw S3AdminException.NoUser(user);
}
