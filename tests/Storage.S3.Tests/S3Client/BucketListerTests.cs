using System.Text;
using Storage.S3Client.Listing;
using Storage.Tests.Kit.Stores;
using Xunit;

namespace Storage.S3Client.Tests;

/// <summary>A listing is whole, or it fails.</summary>
public sealed class BucketListerTests
{
    private static readonly string[] s_keys = [" ", "a b", "a%20b", "a+b", "c++/2", "img%7Eold", "img~new", "z<&", "ü"];

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, false)]
    public async Task EachVersionComesOnceHoweverTheStoreEncodesAndPages(bool encodesKeys, bool encodesMarker)
    {
        FakeVersion[] versions =
        [
            .. s_keys.SelectMany(key =>
                new FakeVersion[] { new(key, "c", "3", 3), new(key, null, "2", 2), new(key, "a", "1", 1) }
            ),
        ];
        foreach (int size in (int[])[1, 2, 3, 4, 7, 100])
        {
            await using var store = new FakeStore(versions)
            {
                PageSize = size,
                EncodesKeys = encodesKeys,
                EncodesMarker = encodesMarker,
                ListsMarkersApart = size % 2 == 0,
            };
            Assert.Equal(s_keys.Select(key => $"{key}: 3 2 1"), await VersionsAsync(store.Server));
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AnEmptyPageIsNotTheEnd(bool encodesKeys)
    {
        await using var store = new FakeStore([.. s_keys.Select(key => new FakeVersion(key, "x"))])
        {
            PageSize = 2,
            HasEmptyPages = true,
            EncodesKeys = encodesKeys,
        };
        Assert.Equal(s_keys, await KeysAsync(store.Server));
    }

    [Theory]
    [InlineData("")]
    [InlineData("<html><body>Sign in</body></html>")]
    [InlineData("<Error><Code>InternalError</Code></Error>")]
    [InlineData("<ListAllMyBucketsResult/>")]
    [InlineData("<ROOT><IsTruncated>true</IsTruncated></ROOT>")]
    [InlineData("<ROOT><Contents><Key>a</Key><Size>-1</Size></Contents></ROOT>")]
    [InlineData("<ROOT><IsTruncated>true</IsTruncated><Contents><Key>a</Key></Contents></ROOT>")]
    [InlineData("<ROOT><NextKeyMarker>a</NextKeyMarker><NextContinuationToken>a</NextContinuationToken></ROOT>")]
    public async Task APageThatMakesNoSenseOrNoProgressEndsTheListingWithAnError(string page)
    {
        await using var server = new LoopbackServer(request =>
            ServerAnswer.Xml(
                page.Replace(
                    "ROOT",
                    request["versions"] is null ? "ListBucketResult" : "ListVersionsResult",
                    StringComparison.Ordinal
                )
            )
        );
        await Assert.ThrowsAsync<StoreException>(() => KeysAsync(server));
        await Assert.ThrowsAsync<StoreException>(() => VersionsAsync(server));
    }

    [Fact]
    public async Task TokensThatRunInACircleEndTheListingWithAnError()
    {
        int count = 0;
        await using var server = new LoopbackServer(_ =>
            ServerAnswer.Xml(
                $"<ListBucketResult><NextContinuationToken>{++count % 5}</NextContinuationToken>"
                    + $"<Contents><Key>{count % 5}</Key></Contents></ListBucketResult>"
            )
        );
        await Assert.ThrowsAsync<StoreException>(() => KeysAsync(server));
        Assert.InRange(count, 6, 20);
    }

    [Fact]
    public void TheVersionThatIsCalledLatestIsTheNewestWhateverItsPlaceAndTime()
    {
        ListedVersion[] listed = [new("k", "old", false, false, 9, 1, ""), new("k", "new", true, true, 1, 0, "")];
        Assert.Equal(["new", "old"], VersionOrder.NewestFirst(listed).Select(one => one.VersionId));
    }

    [Fact]
    public void ADamagedPageIsReadOrRefused()
    {
        byte[] page = Encoding.UTF8.GetBytes(
            "<ListVersionsResult><EncodingType>url</EncodingType><NextKeyMarker>a%2B</NextKeyMarker><Version>"
                + "<Key>a%2B</Key><Size>12</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Version>"
                + "</ListVersionsResult>"
        );
        var random = new Random(1);
        int read = 0;
        for (int round = 0; round < 3000; round++)
        {
            byte[] damaged = [.. page];
            damaged[random.Next(page.Length)] = round % 2 == 0 ? (byte)random.Next(256) : "%+-09:<&"u8[random.Next(8)];
            Exception? error = Record.Exception(() => new ListingAnswer(damaged, ofVersions: true).FindKeyMarker());
            Assert.True(error is null or FormatException, $"round {round}: {error}");
            read += error is null ? 1 : 0;
        }

        Assert.InRange(read, 1, 2999);
        Assert.Null(StoreXml.TryParse(Encoding.UTF8.GetBytes(Repeat("<a>") + Repeat("</a>"))));

        static string Repeat(string text) => string.Concat(Enumerable.Repeat(text, 100_000));
    }

    private static async Task<List<string>> KeysAsync(LoopbackServer server) =>
        await new BucketLister(server.Client())
            .ListObjectsAsync("", "", default)
            .SelectMany(page => page.Select(one => one.Key))
            .ToListAsync();

    private static async Task<List<string>> VersionsAsync(LoopbackServer server) =>
        await new BucketLister(server.Client())
            .ListVersionsAsync("", default)
            .SelectMany(keys =>
                keys.Select(key => $"{key[0].Key}: {string.Join(' ', key.Select(one => one.VersionId))}")
            )
            .ToListAsync();
}
