using Xunit;

namespace Storage.S3.Tests;

/// <summary>Text of any language in metadata and file names, and keys of any characters.</summary>
public sealed class HeaderTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Theory]
    [InlineData("Jürgen", "=?UTF-8?B?SsO8cmdlbg==?=")]
    [InlineData("plain", "plain")]
    [InlineData("=?UTF-8?Q?J=C3=BCrgen?=", "=?UTF-8?Q?J=C3=BCrgen?=")]
    public async Task MetadataComesBackAsMailHasIt(string value, string expected)
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(
            200,
            await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}/k", [$"x-amz-meta-name: {value}"], "x")
        );
        Assert.Equal(expected, (await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k")).Header("x-amz-meta-name"));
        Assert.Equal(expected, (await WireClient.SendAsync(gateway, "HEAD", $"/{bucket}/k")).Header("x-amz-meta-name"));
    }

    [Fact]
    public async Task AFileNameComesBackInItsLanguage()
    {
        string bucket = await gateway.NewBucketAsync();
        const string Name = "attachment; filename=\"Größe 漢字.txt\"";
        await WireClient.SendAsync(gateway, "PUT", $"/{bucket}/k", [$"Content-Disposition: {Name}"], "x");
        Assert.Equal(Name, (await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k")).Header("Content-Disposition"));
        string target =
            $"/{bucket}/k?response-content-disposition=" + Uri.EscapeDataString("attachment; filename=\"ä.txt\"");
        Assert.Equal(
            "attachment; filename=\"ä.txt\"",
            (await WireClient.SendAsync(gateway, "GET", target)).Header("Content-Disposition")
        );
    }

    [Theory]
    [InlineData("deflate, gzip", "deflate, gzip")]
    [InlineData("gzip,deflate", "gzip,deflate")]
    public async Task AnEncodingComesBackAsItWasSent(string sent, string expected)
    {
        string bucket = await gateway.NewBucketAsync();
        await WireClient.SendAsync(gateway, "PUT", $"/{bucket}/k", [$"Content-Encoding: {sent}"], "x");
        Assert.Equal(
            expected,
            (await WireClient.SendAsync(gateway, "HEAD", $"/{bucket}/k")).Header("Content-Encoding")
        );
    }

    [Fact]
    public async Task ANotModifiedTellsCachesHowLongToKeepTheirCopy()
    {
        string bucket = await gateway.NewBucketAsync();
        string[] kept = ["Cache-Control: max-age=60", "Expires: Wed, 21 Oct 2037 07:28:00 GMT"];
        await WireClient.SendAsync(gateway, "PUT", $"/{bucket}/k", kept, "x");
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k", ["If-None-Match: *"]);
        Assert.Equal(304, answer.Status);
        Assert.Equal(
            kept,
            (string[])[$"Cache-Control: {answer.Header("Cache-Control")}", $"Expires: {answer.Header("Expires")}"]
        );
    }

    [Theory]
    [InlineData("/k?AWSAccessKeyId=key&Signature=x&Expires=1", 403, "http://page.test")]
    [InlineData("/k?AWSAccessKeyId=key&Signature=x&Expires=9999999999", 403, "http://page.test")]
    [InlineData("/k?torrent", 501, "http://page.test")]
    [InlineData("-missing/k?torrent", 501, "")]
    public async Task APageCanReadWhyItsRequestWasRefusedEarly(string target, int status, string allowed)
    {
        string bucket = await gateway.NewBucketAsync();
        const string Rules =
            "<CORSConfiguration><CORSRule><AllowedOrigin>http://page.test</AllowedOrigin>"
            + "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}?cors", body: Rules));
        var page = new Kit.RawClient(gateway.Gateway);
        WireAnswer answer = await page.SendAsync($"GET /{bucket}{target}", "", "Origin: http://page.test");
        Assert.Equal((status, allowed), (answer.Status, answer.Header("Access-Control-Allow-Origin")));
    }

    [Fact]
    public async Task AnEmptyDigestIsRefused()
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}/k", ["Content-MD5: "], "x"));
    }

    [Fact]
    public void BytesThatAreNoUtf8AreTakenForLatin1() =>
        Assert.Equal("Jürgen ü", Storage.S3.Protocol.HeaderText.Incoming.GetString([.. "J"u8, 0xFC, .. "rgen ü"u8]));

    [Fact]
    public async Task ALineEndInAnAnswersHeaderIsRefused()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "x");
        WireAnswer answer = await WireClient.SendAsync(
            gateway,
            "GET",
            $"/{bucket}/k?response-content-disposition=a%0D%0Ab%3A%20c"
        );
        Assert.Equal(400, answer.Status);
        Assert.Contains("<Code>InvalidArgument</Code>", answer.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("%01%02%1F", 404)]
    [InlineData("%EF%BF%BE", 404)]
    [InlineData("%F0%9F%92%BE", 404)]
    [InlineData("%3Cx%3E%26", 404)]
    [InlineData("%FF", 400)]
    public async Task AnErrorIsXmlWhateverTheKey(string key, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}/{key}");
        Assert.Equal(status, answer.Status);
        Assert.Equal("Error", System.Xml.Linq.XDocument.Parse(answer.Text).Root!.Name.LocalName);
    }

    [Fact]
    public async Task HeadersOfAPresignedAddressCount()
    {
        string bucket = await gateway.NewBucketAsync();
        string target = $"/{bucket}/k?x-amz-meta-colour=blue&x-amz-checksum-crc32=AAAAAA%3D%3D";
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", target, body: "x"));
        Assert.Equal("blue", (await WireClient.SendAsync(gateway, "HEAD", $"/{bucket}/k")).Header("x-amz-meta-colour"));
        Assert.Equal(
            400, // there is no such class
            await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}/k?x-amz-storage-class=GLACIER", body: "x")
        );
    }
}
