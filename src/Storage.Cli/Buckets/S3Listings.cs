using Storage.Cli.Commands;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary>Fetches all pages of a list for a command.</summary>
internal static class S3Listings
{
    public const int PageSize = 1000;

    /// <summary>Connects once, and calls <paramref name="readPage"/> with each page's token until there is none.</summary>
    public static Task<List<T>> ListAllAsync<T>(
        this Invocation run,
        Func<ClusterServices, Caller, string, Task<(IEnumerable<T> Entries, string NextToken)>> readPage,
        CancellationToken cancellation
    ) => run.CallAsync(async (services, caller) =>
    {
        var all = new List<T>();
        string token = "";
        do
        {
            (IEnumerable<T> entries, token) = await readPage(services, caller, token);
            all.AddRange(entries);
        } while (token.Length > 0);

        return all;
    }, cancellation);
}
