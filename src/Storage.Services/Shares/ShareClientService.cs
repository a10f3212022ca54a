using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Carries one call to a share's server as a relay would, under this process's identity.</summary>
/// <param name="holder">The gateway that has the share, by its name as the holder of locks.</param>
/// <param name="request">The share, and what the caller may do with it.</param>
/// <param name="call">The call.</param>
/// <param name="cancellation">Gives up.</param>
/// <returns>The reply.</returns>
/// <exception cref="IOException">The gateway refuses, or does not answer.</exception>
public delegate Task<byte[]> ShareServerCall(
    string holder,
    RelayRequest request,
    byte[] call,
    CancellationToken cancellation
);

/// <summary>Lists and evicts the clients of a share. Only the gateway that owns the share knows them.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class ShareClientService(ServiceContext context)
{
    private const int LongestClient = 255;
    private const int MostNamed = 5;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(15);

    /// <summary>Lists a share's clients. The caller needs to read the share.</summary>
    /// <exception cref="VolumeException">There is no such share.</exception>
    /// <exception cref="ServiceException">Its gateway does not answer.</exception>
    public async Task<ShareClientList> ListAsync(
        ListShareClientsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = await ShareRequests.FindAsync(context, caller, request.Volume, Access.Read, cancellation);
        (string owner, ClientRoll roll) = await ReadAsync(info, findsPaths: true, cancellation);
        if (roll.Awaited > 0)
        {
            caller.Warn(
                $"the share has changed hands, and {roll.Awaited} clients have not come back yet; it stays in use for "
                    + "them until its grace period ends, usually within a minute"
            );
        }

        if (roll.Omitted > 0)
        {
            caller.Warn($"{roll.Omitted} further clients are not listed");
        }

        return Describe(info, owner, roll.Clients);
    }

    /// <summary>Ends a client. The caller needs to write the share.</summary>
    /// <exception cref="VolumeException">There is no such share.</exception>
    /// <exception cref="ServiceException">The request fits several clients, or the gateway does not answer.</exception>
    public async Task<ShareClientList> EvictAsync(
        EvictShareClientRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = await ShareRequests.FindAsync(context, caller, request.Volume, Access.All, cancellation);
        string listing = $"'storage share clients {info.Name}'";
        if (request.Client.Length is 0 or > LongestClient || request.Client.Any(char.IsControl))
        {
            throw new ServiceException(ErrorCode.Invalid, $"name a client by what {listing} shows of it");
        }

        (string owner, ClientRoll roll) = await ReadAsync(info, findsPaths: false, cancellation);
        ListedClient[] meant = Find(roll, request.Client);
        if (meant.Length == 0)
        {
            return request.MustExist
                ? throw new ServiceException(
                    ErrorCode.NotFound,
                    $"share {info.Name} has no client '{request.Client}': {listing} lists them"
                )
                : Describe(info, owner, []);
        }

        ShareClientList evicted = Describe(info, owner, meant);
        string names = ShareClientText.Name(evicted.Clients.Take(MostNamed));

        // A machine's use of NFS 3 goes with its client of NFS 4, which it may have at both of the share's ports.
        if (
            meant.Where(one => one.IsOfNfs4).DistinctBy(one => one.Name).Count() > 1
            || meant.DistinctBy(one => one.Machine).Count() > 1
        )
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"'{request.Client}' fits {meant.Length} clients of share {info.Name}, such as {names}: name one by "
                    + "its id"
            );
        }

        await caller.BeforeAsync(
            $"programs on {names} would lose their open files ({meant.Sum(one => one.Opens)}) and locks "
                + $"({meant.Sum(one => one.Locks)}) in share {info.Name}"
        );
        byte[] call = OperatorCalls.Evict([.. meant.Select(one => one.Id)]);
        if (!await AskAsync(info, owner, call, OperatorCalls.ReadEviction, cancellation))
        {
            caller.Warn("its files and locks are freed once the share's pool takes writes again");
        }

        return evicted;
    }

    // A client chooses its name, so a name must not stand in the way of another one's id or address.
    private static ListedClient[] Find(ClientRoll roll, string text) =>
        new Func<ListedClient, bool>[]
        {
            one => one.Id == text,
            one => one.Machine == text,
            one => one.Name == text,
            one => one.Name.Split(' ', '/')[^1] == text,
        }
            .Select(fits => roll.Clients.Where(fits).ToArray())
            .FirstOrDefault(found => found.Length > 0)
        ?? [];

    private static ShareClientList Describe(VolumeInfo info, string owner, IEnumerable<ListedClient> clients) =>
        new()
        {
            Share = info.Name.ToString(),
            Gateway = owner,
            Clients = { clients.Select(Describe) },
        };

    private static ShareClient Describe(ListedClient client) =>
        new()
        {
            Id = client.Id,
            Address = client.Machine,
            Name = client.Name,
            Version = client.Version,
            Opens = client.Opens,
            Locks = client.Locks,
            SilentSeconds = client.Silence.TotalSeconds,
            Expired = client.HasExpired,
            Connected = client.IsConnected,
            LockedFiles =
            {
                client.LockedFiles.Select(one => new ShareLockedFile { Inode = one.Number, Path = one.Path }),
            },
        };

    // A gateway that was asked about a share which nobody serves would open it.
    private async Task<(string Owner, ClientRoll Roll)> ReadAsync(
        VolumeInfo info,
        bool findsPaths,
        CancellationToken cancellation
    ) =>
        (await context.Store.GetLockAsync(info.Name, cancellation))?.Holder is { } owner
        && info.Openers.All.Any(opener => opener.Gateway == owner)
        && ShareRecord.Find(context.Client.Map!, info.Uuid) is not null
            ? (owner, await AskAsync(info, owner, OperatorCalls.List(findsPaths), OperatorCalls.ReadRoll, cancellation))
            : ("", new ClientRoll([], 0, 0));

    private async Task<T> AskAsync<T>(
        VolumeInfo info,
        string owner,
        byte[] call,
        Func<byte[], T> read,
        CancellationToken cancellation
    )
    {
        using var patience = new CancellationTokenSource(s_patience, context.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, cancellation);
        var request = new RelayRequest(info.Uuid, "an operator", IsReadOnly: false, AllowsRoot: false)
        {
            IsOfOperator = true,
        };
        try
        {
            return read(await context.CallShareServer(owner, request, call, either.Token));
        }
        catch (Exception e) when (e is (IOException and not NotAllowedException) or MalformedDataException)
        {
            cancellation.ThrowIfCancellationRequested();
            string users = string.Join("; ", info.Openers.All.Select(opener => opener.Describe()));
            string advice =
                context.Client.Map!.Level < FormatLevel.ShareUsers
                    ? "a gateway of release 1.5 cannot be asked, so upgrade it first"
                : e is MalformedDataException ? "an eviction needs 'volumes rw', which 'storage auth caps' gives"
                : "see whether it runs ('storage gateway ls'), and whether this machine reaches its port for NBD";
            throw new ServiceException(
                ErrorCode.Unavailable,
                $"gateway {owner} has share {info.Name}, and gives no answer ({e.Message}): {advice}. The share was "
                    + $"last open for {users}",
                e
            );
        }
    }
}
