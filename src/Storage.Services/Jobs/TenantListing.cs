using System.Globalization;
using Storage.Block;
using Storage.Cluster;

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
    /// <param name="keys">How all keys begin.</param>
    /// <param name="read">Gets a pool, a prefix, the last key before and a count. It reads up to so many records and
    /// returns their keys.</param>
    /// <returns>The token of the next page; empty at the end.</returns>
    public async Task<string> ReadPageAsync(string keys, Func<long, string, string, int, Task<string[]>> read)
    {
        int left = _size;
        foreach (
            (long pool, string inside) in _places
                .OrderBy(place => place.Pool)
                .ThenBy(place => place.Namespace, StringComparer.Ordinal)
        )
        {
            string head = string.Create(CultureInfo.InvariantCulture, $"{pool:x16}/");
            bool isCurrent = _after.StartsWith(head, StringComparison.Ordinal);
            if (!isCurrent && string.CompareOrdinal(head, _after) < 0)
            {
                continue;
            }

            string[] found = await read(pool, keys + inside, isCurrent ? _after[head.Length..] : "", left);
            if ((left -= found.Length) == 0)
            {
                return Pages.TokenOf(head + found[^1]);
            }
        }

        return "";
    }
}
