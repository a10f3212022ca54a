using Google.Protobuf.WellKnownTypes;
using Storage.Contracts;
using Storage.S3.Backend;
using Storage.S3.Replication;

namespace Storage.Services;

/// <summary>Other S3 stores that buckets may be replicated to.
/// Callers are operators, or have <c>s3 rw</c>.
/// Each refusal is a <see cref="ServiceException"/>.</summary>
public sealed class S3RemoteService
{
    private readonly S3Context _s3;

    internal S3RemoteService(S3Context s3) => _s3 = s3;

    /// <summary>Lets gateways copy objects to another store, in place of one of the same name. Only operators may,
    /// because gateways will connect to its address.</summary>
    public async Task<S3Remote> AddAsync(AddS3RemoteRequest request, Caller caller, CancellationToken cancellation)
    {
        await _s3.Rights.RequireOperatorAsync(caller, cancellation);
        RemoteStore wanted = Check(request);
        await _s3.RequireLevelForAsync(wanted.CaPem, cancellation);
        return await _s3.RunAsync(
            caller,
            async () =>
            {
                // New keys for a store do not change who may use it.
                RemoteStore store =
                    wanted.IsForFirstUser && await _s3.Admin.FindRemoteAsync(wanted.Name, cancellation) is { } before
                        ? wanted with
                        {
                            User = before.User,
                            IsForFirstUser = before.IsForFirstUser,
                        }
                        : wanted;
                await _s3.Admin.SetRemoteAsync(store, cancellation);
                return Describe(store);
            },
            cancellation
        );
    }

    /// <summary>Lists the stores in the order of their names, without their secrets.</summary>
    public Task<S3RemotePage> ListAsync(ListS3RemotesRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                int size = Pages.SizeOf(request.PageSize);
                List<RemoteStore> read = await _s3
                    .Admin.ListRemotesAsync(S3Fields.After(request.PageToken), cancellation)
                    .Take(size + 1)
                    .ToListAsync(cancellation);
                (IEnumerable<RemoteStore> stores, string next) = S3Fields.Page(read, size, store => store.Name);
                return new S3RemotePage { Remotes = { stores.Select(Describe) }, NextPageToken = next };
            },
            cancellation
        );

    /// <summary>Removes a store. What was not copied yet waits until the buckets' user has a store of that name
    /// again.</summary>
    public Task<Empty> RemoveAsync(RemoveS3RemoteRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Name(request.Name, "a store's name");
                await S3Context.RemoveAsync(request.MustExist, () =>
                    _s3.Admin.RemoveRemoteAsync(name, cancellation, AnnounceAsync).AsTask()
                );
                return new Empty();

                Task AnnounceAsync(List<string> buckets) =>
                    caller.BeforeAsync(
                        $"these buckets would not be replicated until 'storage s3 remote add {name} --user' gives "
                            + $"the store back to their user: {OpenVolumes.Join(buckets)}"
                    );
            },
            cancellation
        );

    private static RemoteStore Check(AddS3RemoteRequest request)
    {
        if (S3Fields.Name(request.Name, "a store's name").Contains(':', StringComparison.Ordinal))
        {
            throw S3Fields.Invalid("a name has no colon.");
        }

        if (request.HasUser && request.AllUsers)
        {
            throw S3Fields.Invalid("give --user or --all-users, not both.");
        }

        if (request.Name.Length == 0 || request.AccessKey.Length == 0 || request.SecretKey.Length == 0)
        {
            throw S3Fields.Invalid("a store needs a name, an access key and a secret key.");
        }

        return new RemoteStore
        {
            Name = request.Name,
            Endpoint = S3Fields.Address(request.Url).GetLeftPart(UriPartial.Authority),
            Region = request.Region.Length > 0 ? S3Fields.Name(request.Region, "a region") : "us-east-1",
            User = request.HasUser ? S3Fields.User(request.User) : null,
            CaPem = StoreAuthorities.Check(request.CaPem, request.Url),
            IsForFirstUser = !request.HasUser && !request.AllUsers,
            Keys = new AccessKeyPair(
                S3Fields.Name(request.AccessKey, "an access key"),
                S3Fields.Text(request.SecretKey, "a secret key", 1024)
            ),
        };
    }

    private static S3Remote Describe(RemoteStore store) =>
        new()
        {
            Name = store.Name,
            Url = store.Endpoint,
            Region = store.Region,
            User = store.User,
            AllUsers = store is { User: null, IsForFirstUser: false },
            AccessKey = store.Keys.AccessKey,
        };
}
