using System.Globalization;

namespace Storage.Dashboard;

/// <summary>The rows that one page shows of a list which a service gives in parts.</summary>
/// <param name="Rows">The rows, in their order.</param>
/// <param name="Next">The parameter <c>page</c> of the next page; empty on the last one.</param>
/// <param name="IsCut">The list is too long to be sorted whole, so only its beginning was sorted.</param>
internal sealed record ListPage<T>(IReadOnlyList<T> Rows, string Next = "", bool IsCut = false);

/// <summary>Reads such pages. Services list in an order of their own, so any other order needs all of the list.
/// </summary>
internal static class ListPage
{
    /// <summary>Limits what one request makes the monitor read and hold.</summary>
    public const int MostSorted = 10_000;

    private const int Shown = 100;

    /// <param name="sorting">The list's columns.</param>
    /// <param name="sort">The parameter <c>sort</c>.</param>
    /// <param name="page">The parameter <c>page</c>: the service's token, or in a sorted list a row's number.</param>
    /// <param name="read">Reads a part, given its token and its size.</param>
    public static async Task<ListPage<T>> ReadAsync<T>(
        Sorting<T> sorting,
        string sort,
        string page,
        Func<string, int, Task<ListPage<T>>> read
    )
    {
        if (!sorting.Columns.ContainsKey(sort.TrimStart('-')))
        {
            return await read(page, Shown);
        }

        List<T> all = [];
        var part = new ListPage<T>([]);
        do
        {
            part = await read(part.Next, Services.Pages.Largest);
            all.AddRange(part.Rows);
        } while (part.Next.Length > 0 && all.Count < MostSorted);

        int first = int.TryParse(page, NumberStyles.None, CultureInfo.InvariantCulture, out int row) ? row : 0;
        return new ListPage<T>(
            [.. sorting.Apply(sort, all).Skip(first).Take(Shown)],
            all.Count - first > Shown ? (first + Shown).ToString(CultureInfo.InvariantCulture) : "",
            IsCut: part.Next.Length > 0
        );
    }

    /// <summary>Reads a part of a list that goes through several pools, in the order of their names. They are asked at
    /// once, so that one which does not answer takes no time from the others.</summary>
    /// <param name="pools">The pools.</param>
    /// <param name="token">Empty, or <see cref="ListPage{T}.Next"/> of the part before.</param>
    /// <param name="size">The part ends with the pool that brings it to so many rows.</param>
    /// <param name="read">Reads a part of one pool, given the pool, its own token and the size.</param>
    public static async Task<ListPage<T>> ReadPoolsAsync<T>(
        IEnumerable<string> pools,
        string token,
        int size,
        Func<string, string, int, Task<ListPage<T>>> read
    )
    {
        (string first, string inner) = token.Split('/', 2) is [var pool, var rest] ? (pool, rest) : ("", "");
        string[] left = [.. pools.Where(one => string.CompareOrdinal(one, first) >= 0).Order(StringComparer.Ordinal)];
        ListPage<T>[] parts = await Task.WhenAll(left.Select(one => read(one, one == first ? inner : "", size)));
        List<T> rows = [];
        foreach ((string name, ListPage<T> part) in left.Zip(parts))
        {
            if (rows.Count >= size && part.Rows.Count > 0)
            {
                return new(rows, $"{name}/");
            }

            rows.AddRange(part.Rows);
            if (part.Next.Length > 0)
            {
                return new(rows, $"{name}/{part.Next}");
            }
        }

        return new(rows);
    }
}
