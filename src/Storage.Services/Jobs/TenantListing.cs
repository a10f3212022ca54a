using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Pages through records whose keys are <c>PREFIX/NAMESPACE/…</c>, in all pools and namespaces that a caller
/// may read. It reads nothing of other namespaces.</summary>
internal sealed class TenantListing
{
    private readonly List<(long Pool, string Namespace)> _places = [];
    private int _size;
    private string _after = "";

    /// <summary>The map by which the rights were judged.</summary>
    public required ClusterMap Map { get; init; }

    /// <summary>The caller's rights.</summary>
    public required Capabilities Rights { get; init; }

    /// <summary>The pools that the page lacks because they do not answer.</summary>
    public IReadOnlyList<string> Unread { get; private set; } = [];

    private VolumeStore Store { get; init; } = null!;

    // Who names a pool waits for it, as with every other request.
    private bool IsOfOnePool { get; init; }

    /// <summary>Checks a request's rights and ranges.</summary>
    public static async Task<TenantListing> BeginAsync(
        ServiceContext context,
        Caller caller,
        (string Pool, string Namespace) wanted,
        (int Size, string Token) page,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireAsync(caller, static (_, _) => true, "an identity", cancellation);
        string? inside = wanted.Namespace.Length == 0 ? null : wanted.Namespace;
        if (
            (wanted.Pool.Length > 0 || inside is not null)
            && !(VolumeName.IsValidPart(wanted.Pool) && VolumeName.IsValidPart(inside ?? wanted.Pool))
        )
        {
            throw new ServiceException(ErrorCode.Invalid, "name a valid pool, and with it perhaps a namespace");
        }

        ClusterMap map = context.Client.Map!;
        var listing = new TenantListing
        {
            Map = map,
            Store = context.Store,
            IsOfOnePool = wanted.Pool.Length > 0,
            Rights = caller.Principal.RightsIn(map)!,
            _size = Pages.SizeOf(page.Size),
            _after = Pages.KeyOf(page.Token),
        };
        foreach (PoolInfo pool in map.VisiblePools.Where(pool => wanted.Pool.Length == 0 || pool.Name == wanted.Pool))
        {
            IEnumerable<string?> readable = listing.Rights.OnVolumes(pool, inside).HasFlag(Access.Read)
                ? [inside]
                : listing
                    .Rights.Items.Select(item => item.Namespace)
                    .Where(one => inside is null && listing.Rights.OnVolumes(pool, one).HasFlag(Access.Read));
            listing._places.AddRange(readable.Distinct().Select(one => (pool.Id, one is null ? "" : one + "/")));
        }

        if (wanted.Pool.Length > 0 && listing._places.Count == 0)
        {
            await context.Rights.RequireAsync(caller, wanted.Pool, inside, Access.Read, cancellation);
            await context.Store.Directory.FindPoolAsync(new VolumeName(wanted.Pool, ""), cancellation);
        }

        listing._places.RemoveAll(_ => map.Level < FormatLevel.OperatorObjects);
        return listing;
    }

    /// <summary>Reads one page.</summary>
    /// <param name="table">The kind of <see cref="OperatorObjects"/> that has the records.</param>
    /// <param name="keys">How all keys begin.</param>
    /// <param name="read">Gets a client, a pool, a prefix, the last key before and a count. It reads up to so many
    /// records and returns their keys.</param>
    /// <returns>The token of the next page; empty at the end.</returns>
    public async Task<string> ReadPageAsync(
        string table,
        string keys,
        Func<IObjectClient, long, string, string, int, Task<string[]>> read
    )
    {
        (PoolInfo Pool, string Inside)[] places =
        [
            .. _places
                .Where(place => IsCurrent(place.Pool) || string.CompareOrdinal(HeadOf(place.Pool), _after) >= 0)
                .OrderBy(place => place.Pool)
                .ThenBy(place => place.Namespace, StringComparer.Ordinal)
                .Select(place => (Map.FindPool(place.Pool)!, place.Namespace)),
        ];
        using var round = new PoolRound(Store);
        round.Probe(
            places.Select(place => place.Pool).DistinctBy(pool => pool.Id).Skip(1),
            OperatorObjects.NameIn(Map, table)
        );
        IObjectClient client = IsOfOnePool ? Store.Client : round.Store.Client;
        int left = _size;
        foreach ((PoolInfo pool, string inside) in places)
        {
            string after = IsCurrent(pool.Id) ? _after[HeadOf(pool.Id).Length..] : "";
            string[] found = await round.TryAsync<string[]>(pool, async () =>
                await read(client, pool.Id, keys + inside, after, left)
            ) ?? [];
            Unread = round.Unread;
            if ((left -= found.Length) == 0)
            {
                return Pages.TokenOf(HeadOf(pool.Id) + found[^1]);
            }
        }

        // An empty list would look like an answer.
        return _after.Length == 0 && Unread.Count > 0 && places.All(place => Unread.Contains(place.Pool.Name))
            ? throw new SilentPoolException(Unread[0])
            : "";
    }

    private static string HeadOf(long pool) => string.Create(CultureInfo.InvariantCulture, $"{pool:x16}/");

    private bool IsCurrent(long pool) => _after.StartsWith(HeadOf(pool), StringComparison.Ordinal);
}
