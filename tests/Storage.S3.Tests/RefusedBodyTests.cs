using System.Text;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>The body of a refused request is never read as further requests.</summary>
public sealed class RefusedBodyTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Theory]
    [InlineData("a wrong signature", 403)]
    [InlineData("no bucket", 404)]
    [InlineData("no wait for 100 Continue", 404)]
    [InlineData("an unknown parameter", 501)]
    [InlineData("HTTP's chunks", 404)]
    [InlineData("HTTP's chunks and a length", 404)]
    [InlineData("a broken chunk of HTTP", 400)]
    [InlineData("an aws-chunk with a wrong signature", 403)]
    [InlineData("an aws-chunk that is too long", 400)]
    [InlineData("a decoded length that is too short", 400)]
    [InlineData("a length that is too short", 400)]
    [InlineData("a length that is no number", 400)]
    [InlineData("no length", 411)]
    [InlineData("a read", 404)]
    [InlineData("a read that asks for an upgrade", 404)]
    public Task ADeletionInARefusedBodyDoesNotRun(string fault, int status) => SendAsync(fault, status);

    // The server waits some seconds for the rest of the body.
    [Fact]
    [Trait("Length", "long")]
    public Task ADeletionInAnOversizedBodyDoesNotRun() => SendAsync("too large", 400);

    private static string RequestWith(string fault, WireClient client, string bucket, string data)
    {
        const string Chunked = "Transfer-Encoding: chunked";
        const string Unsigned = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";
        string key = $"/{bucket}/new";
        string chunks = $"{data.Length:x}\r\n{data}\r\n0\r\n\r\n";
        return fault switch
        {
            "a wrong signature" => Put($"{key}?x-id=PutObject", data.Length)
                .Replace("/new?", "/other?", StringComparison.Ordinal) + data,
            "no bucket" => Put("/missing/new", data.Length) + data,
            "no wait for 100 Continue" => Put("/missing/new", data.Length, "Expect: 100-continue") + data,
            "an unknown parameter" => Put($"{key}?unknown", data.Length) + data,
            "HTTP's chunks" => Put("/missing/new", null, Chunked) + chunks,
            "HTTP's chunks and a length" => Put("/missing/new", chunks.IndexOf('\n') + 1, Chunked) + chunks,
            "a broken chunk of HTTP" => Put(key, null, Chunked, "x-amz-decoded-content-length: 1") + "1\r\nx" + data,
            "an aws-chunk with a wrong signature" => AwsChunked(
                "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
                $"1;chunk-signature={new string('1', 64)}\r\nx\r\n{data}"
            ),
            "an aws-chunk that is too long" => AwsChunked(Unsigned, $"1\r\nxy\r\n{data}"),
            "a decoded length that is too short" => AwsChunked(Unsigned, chunks),
            "a length that is too short" => Put(key, 1, "x-amz-checksum-crc32: y/Q5Jg==") + "x" + data,
            "a length that is no number" => Put(key, null, "Content-Length: many") + data,
            "no length" => Put(key, null) + data,
            "too large" => Put(key, 6L << 30) + data,
            "a read" => client.HeadOf("GET", key, data.Length) + data,
            "a read that asks for an upgrade" => client.HeadOf(
                "GET",
                key,
                data.Length,
                ["Connection: Upgrade", "Upgrade: h2c"]
            ) + data,
            _ => throw new ArgumentOutOfRangeException(nameof(fault)),
        };

        string Put(string target, long? length, params string[] headers) =>
            client.HeadOf("PUT", target, length, headers);

        string AwsChunked(string payload, string body) =>
            client.HeadOf("PUT", key, body.Length, ["x-amz-decoded-content-length: 1"], payload: payload) + body;
    }

    private async Task SendAsync(string fault, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "victim", "alive");
        using WireClient client = await WireClient.ConnectAsync(gateway);
        string deletion = client.HeadOf("DELETE", $"/{bucket}/victim", 0);

        // The last request ends a connection that was kept, so that all before it has run when the connection ends.
        string last = client.HeadOf("HEAD", $"/{bucket}", 0, ["Connection: close"]);
        await client.SendAsync(Encoding.ASCII.GetBytes(RequestWith(fault, client, bucket, deletion + deletion) + last));
        Assert.Equal(status, (await client.ReadAsync()).Status);
        Assert.DoesNotContain("HTTP/1.1 204", await client.ReadRestAsync(), StringComparison.Ordinal);
        Assert.Equal("alive", await gateway.GetAsync(bucket, "victim"));
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/new"));

        // As a request of its own, the same bytes do delete.
        using WireClient other = await WireClient.ConnectAsync(gateway);
        await other.SendAsync(Encoding.ASCII.GetBytes(deletion));
        Assert.Equal(204, (await other.ReadAsync()).Status);
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/victim"));
    }
}
