using System.Xml.Linq;

namespace Storage.S3Client.Listing;

/// <summary>Lists the buckets of another store.</summary>
internal static class StoreLister
{
    private const int MostBuckets = 100_000;

    /// <summary>The names of the buckets that the keys may see, in order.</summary>
    /// <param name="client">A client whose address names no bucket.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StoreException">The store refuses, or its list makes no sense.</exception>
    internal static async ValueTask<string[]> ListAsync(StoreClient client, CancellationToken cancellation)
    {
        var names = new SortedSet<string>(StringComparer.Ordinal);
        var request = new StoreRequest(HttpMethod.Get, "");
        while (true)
        {
            XElement? page = StoreXml.TryParse((await client.SendAsync(request, cancellation)).Body);
            if (page?.Name.LocalName != "ListAllMyBucketsResult")
            {
                throw new StoreException($"{client.Store} answers with no list of buckets; is that its S3 port?");
            }

            int before = names.Count;
            foreach (XElement bucket in page.Descendants().Where(one => one.Name.LocalName == "Bucket"))
            {
                names.Add(
                    bucket.Text("Name") is { Length: > 0 and <= 255 } name && !name.Any(char.IsControl)
                        ? name
                        : throw new StoreException($"{client.Store} lists a bucket without a usable name")
                );
            }

            if (page.Text("ContinuationToken") is not { Length: > 0 } token)
            {
                return [.. names];
            }

            if (names.Count == before || names.Count > MostBuckets)
            {
                throw new StoreException($"the list of buckets of {client.Store} does not end");
            }

            request = request with { Query = [("continuation-token", token)] };
        }
    }
}
