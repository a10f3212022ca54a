using System.Diagnostics.CodeAnalysis;
using System.Text;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Reads small directories that are kept in an object's omap.</summary>
[Experimental(NoPromise.Id)]
public static class OmapEntries
{
    private const int PageSize = 1000;

    /// <summary>Reads all entries, page by page; none if there is no such object.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="objectName">The object.</param>
    /// <param name="action">What it is for, as in "cannot ...".</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="prefix">How the keys of interest begin.</param>
    /// <returns>Keys and values, ascending by key (bytewise).</returns>
    public static async ValueTask<List<KeyValuePair<string, byte[]>>> ReadOmapAsync(
        this IObjectClient client,
        long pool,
        string objectName,
        string action,
        CancellationToken cancellation,
        string prefix = ""
    ) => (await client.ReadOmapPageAsync(pool, objectName, action, prefix, "", int.MaxValue, cancellation)).Entries;

    /// <summary>Reads the entries that follow a key; none if there is no such object.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="objectName">The object.</param>
    /// <param name="action">What it is for, as in "cannot ...".</param>
    /// <param name="prefix">How the keys of interest begin.</param>
    /// <param name="after">Only larger keys are read; empty for all.</param>
    /// <param name="most">The most entries to read; at least 1.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Keys and values, ascending by key (bytewise), and whether more may follow.</returns>
    public static async ValueTask<(List<KeyValuePair<string, byte[]>> Entries, bool More)> ReadOmapPageAsync(
        this IObjectClient client,
        long pool,
        string objectName,
        string action,
        string prefix,
        string after,
        int most,
        CancellationToken cancellation
    )
    {
        var entries = new List<KeyValuePair<string, byte[]>>();
        byte[] from = after.Length == 0 ? [] : [.. Encoding.UTF8.GetBytes(after), 0];
        byte[] begin = Encoding.UTF8.GetBytes(prefix);
        while (true)
        {
            var operation = new ObjectOperation().Add(
                OperationCode.ListOmap,
                length: Math.Min(PageSize, most - entries.Count),
                key: from,
                value: begin
            );
            using OperationResult result = await client.ExecuteAsync(pool, objectName, operation, cancellation);
            if (result.Result == ResultCode.NotFound)
            {
                return (entries, false);
            }

            result.ThrowIfFailed(action);
            OmapPage page = result.OmapOf(0);
            for (int i = 0; i < page.Entries.Count; i++)
            {
                entries.Add(new(page.KeyText(i), page.Entries[i].Value));
            }

            if (!page.More || page.Entries.Count == 0)
            {
                return (entries, false);
            }

            if (entries.Count >= most)
            {
                return (entries, true);
            }

            from = page.NextKey();
        }
    }
}
