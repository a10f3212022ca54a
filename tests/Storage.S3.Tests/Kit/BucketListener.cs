using System.IO.Pipelines;
using System.Text.Json.Nodes;
using Xunit;

namespace Storage.S3.Tests.Kit;

/// <summary>A client that listens to a bucket. The gateway's writes wait while the test does not read.</summary>
internal sealed class BucketListener : IAsyncDisposable
{
    /// <summary>These values are signed without being sorted, as MinIO's library does it.</summary>
    internal const string Changes = "events=s3%3AObjectRemoved%3A%2A&events=s3%3AObjectCreated%3A%2A";

    private readonly CancellationTokenSource _hangUp = new(TimeSpan.FromMinutes(1));
    private readonly StreamReader _lines;
    private readonly Task<WireAnswer> _answer;

    private BucketListener(RawClient client, string target)
    {
        var pipe = new Pipe();
        _lines = new StreamReader(pipe.Reader.AsStream());
        client = client with
        {
            Prepare = context =>
                (context.Response.Body, context.RequestAborted) = (pipe.Writer.AsStream(), _hangUp.Token),
        };
        _answer = client.SendAsync("GET " + target);
    }

    /// <summary>Returns once the gateway has accepted the listener.</summary>
    internal static async Task<BucketListener> StartAsync(
        RawClient client,
        string query = Changes,
        string bucket = "box"
    )
    {
        var listener = new BucketListener(client, $"/{bucket}?{query}");
        Assert.Equal("""{"Records":[]}""", await listener._lines.ReadLineAsync(listener._hangUp.Token));
        return listener;
    }

    /// <summary>The next line that is no ping.</summary>
    internal async Task<JsonNode> ReadAsync()
    {
        while (true)
        {
            JsonNode line = JsonNode.Parse((await _lines.ReadLineAsync(_hangUp.Token))!)!;
            if (line["Records"] is not JsonArray { Count: 0 })
            {
                return line;
            }
        }
    }

    /// <summary>The next event's last name and its key, as <c>Put a</c>; or the code of the error.</summary>
    internal async Task<string> NextAsync()
    {
        JsonNode line = await ReadAsync();
        return line["Records"]?[0] is { } record
            ? $"{record["eventName"]!.ToString().Split(':')[2]} {record["s3"]!["object"]!["key"]}"
            : line["Err"]!.ToString().Split(':')[0];
    }

    public async ValueTask DisposeAsync()
    {
        await _hangUp.CancelAsync();
        await _answer;
        _lines.Dispose();
        _hangUp.Dispose();
    }
}
