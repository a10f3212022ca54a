using Storage.Cli.Commands;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary>Fetches all pages of a list for a command.</summary>
internal static class S3Listings
{
    /// <summary>Connects once, and fetches the page of each token until there is none.</summary>
    public static async Task<List<T>> ListAllAsync<TPage, T>(
        this Invocation run,
        Func<ClusterServices, Caller, string, Task<TPage>> fetch,
        Func<TPage, IEnumerable<T>> entries,
        Func<TPage, string> nextToken,
        CancellationToken cancellation
    )
    {
        List<TPage> pages = await run.CallAsync(
            (services, caller) => Pages.AllAsync(token => fetch(services, caller, token), nextToken),
            cancellation
        );
        return [.. pages.SelectMany(entries)];
    }
}
