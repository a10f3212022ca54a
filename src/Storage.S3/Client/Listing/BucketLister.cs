using System.Runtime.CompilerServices;
using System.Text;

namespace Storage.S3Client.Listing;

/// <summary>Lists a bucket of another store to its end, or fails: a listing never ends early without an error, and
/// never runs in a circle.</summary>
/// <param name="client">The bucket.</param>
public sealed class BucketLister(StoreClient client)
{
    private const int MostEmptyPages = 10_000;

    /// <summary>Lists the current objects, page by page; a page may be empty.</summary>
    /// <param name="prefix">What keys begin with.</param>
    /// <param name="after">The listing begins behind this key; empty for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StoreException">The store refuses it, or its pages make no sense.</exception>
    public async IAsyncEnumerable<IReadOnlyList<ListedVersion>> ListObjectsAsync(
        string prefix,
        string after,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var guard = new ProgressGuard(this);
        (string, string) marker = ("start-after", after);
        while (true)
        {
            ListingAnswer page = await ReadAsync(
                [("list-type", "2"), ("encoding-type", "url"), ("prefix", prefix), marker],
                ofVersions: false,
                cancellation
            );
            if (page.IsTruncated)
            {
                marker =
                    page.Token.Length > 0 ? ("continuation-token", page.Token)
                    : page.Entries.Count > 0 ? ("start-after", page.Entries[^1].Key)
                    : throw Broken("it is truncated and does not say where it goes on");
                guard.Check(page, marker);
            }

            yield return page.Entries;
            if (!page.IsTruncated)
            {
                yield break;
            }
        }
    }

    /// <summary>Lists all versions and delete markers, in batches of whole keys.</summary>
    /// <param name="after">The listing begins behind this key; empty for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>For each key its versions, the current one first and the oldest last.</returns>
    /// <exception cref="StoreException">The store refuses it, or its pages make no sense.</exception>
    public async IAsyncEnumerable<IReadOnlyList<ListedVersion[]>> ListVersionsAsync(
        string after,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var guard = new ProgressGuard(this);
        var waiting = new List<ListedVersion>();
        (string Key, string Version) marker = (after, "");
        bool more;
        do
        {
            (string, string)[] query = [("key-marker", marker.Key), ("version-id-marker", marker.Version)];
            ListingAnswer page = await ReadAsync([("encoding-type", "url"), .. query], ofVersions: true, cancellation);
            if (page.IsTruncated && page.FindKeyMarker() is null)
            {
                page = await ReadAsync(query, ofVersions: true, cancellation); // without encoding there is no doubt
            }

            more = page.IsTruncated;
            if (more)
            {
                marker = page.FindKeyMarker() is { Length: > 0 } key
                    ? (key, page.VersionMarker)
                    : throw Broken("it is truncated and does not say where it goes on");
                guard.Check(page, marker);
            }

            waiting.AddRange(page.Entries);
            if (more && page.Entries.Count == 0)
            {
                continue;
            }

            // The versions of the page's last key may go on. Some stores write all delete markers of a page behind
            // its versions, so that key need not be the one of the last entry.
            string? open = more ? LastKey(page.Entries, marker.Key) : null;
            yield return
            [
                .. waiting
                    .Where(one => one.Key != open)
                    .GroupBy(one => one.Key, StringComparer.Ordinal)
                    .Select(versions => VersionOrder.NewestFirst([.. versions.DistinctBy(one => one.VersionId)])),
            ];
            waiting.RemoveAll(one => one.Key != open);
        } while (more);
    }

    private static string LastKey(List<ListedVersion> entries, string marker) =>
        entries.Exists(one => one.Key == marker)
            ? marker
            : entries
                .Select(one => one.Key)
                .Aggregate(
                    (one, other) =>
                        Encoding.UTF8.GetBytes(one).AsSpan().SequenceCompareTo(Encoding.UTF8.GetBytes(other)) > 0
                            ? one
                            : other
                );

    private async ValueTask<ListingAnswer> ReadAsync(
        (string Name, string Value)[] query,
        bool ofVersions,
        CancellationToken cancellation
    )
    {
        List<(string, string)> parameters = [.. query.Where(one => one.Value.Length > 0), ("max-keys", "1000")];
        if (ofVersions)
        {
            parameters.Add(("versions", ""));
        }

        StoreAnswer answer = await client.SendAsync(new(HttpMethod.Get, "") { Query = parameters }, cancellation);
        try
        {
            return new ListingAnswer(answer.Body, ofVersions);
        }
        catch (FormatException error)
        {
            throw Broken(error.Message);
        }
    }

    private StoreException Broken(string reason) =>
        new($"{client.Store} answers a listing with a page that cannot be used: {reason}");

    // Finds circles of any length in constant memory (Brent's method): each marker is compared with one that is
    // remembered, and the remembered one is replaced after 1, 2, 4, … pages.
    private sealed class ProgressGuard(BucketLister lister)
    {
        private (string, string) _remembered;
        private ListedVersion? _lastEntry;
        private long _pages;
        private int _emptyPages;

        internal void Check(ListingAnswer page, (string, string) marker)
        {
            _emptyPages = page.Entries.Count == 0 ? _emptyPages + 1 : 0;
            bool isRepeated = page.Entries.Count > 0 && page.Entries[^1] == _lastEntry;
            if (marker == _remembered || isRepeated || _emptyPages > MostEmptyPages)
            {
                throw lister.Broken("the listing makes no progress");
            }

            _lastEntry = page.Entries.Count > 0 ? page.Entries[^1] : _lastEntry;
            if (long.IsPow2(++_pages))
            {
                _remembered = marker;
            }
        }
    }
}
