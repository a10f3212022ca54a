using System.Text;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Reads small directories that are kept in an object's omap.</summary>
internal static class OmapEntries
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
    )
    {
        var entries = new List<KeyValuePair<string, byte[]>>();
        byte[] from = [];
        byte[] begin = Encoding.UTF8.GetBytes(prefix);
        while (true)
        {
            var operation = new ObjectOperation().Add(
                OperationCode.ListOmap,
                length: PageSize,
                key: from,
                value: begin
            );
            using OperationResult result = await client.ExecuteAsync(pool, objectName, operation, cancellation);
            if (result.Result == ResultCode.NotFound)
            {
                return entries;
            }

            result.ThrowIfFailed(action);
            OmapPage page = result.OmapOf(0);
            for (int i = 0; i < page.Entries.Count; i++)
            {
                entries.Add(new(page.KeyText(i), page.Entries[i].Value));
            }

            if (!page.More || page.Entries.Count == 0)
            {
                return entries;
            }

            from = page.NextKey();
        }
    }
}
