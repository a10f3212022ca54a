using System.Collections.Concurrent;

namespace Storage.Tests.Kit.Stores;

/// <summary>Stands before one of our S3 gateways. It disturbs the first attempt of each request with the next of its
/// faults, and begins each listing with an empty page.</summary>
internal sealed class FaultyProxy : IAsyncDisposable
{
    private static readonly string[] s_faults = ["429", "503", "RequestTimeout", "Dropped", "Cut", "Stalled", "Silent"];

    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly ConcurrentDictionary<string, bool> _seen = new();
    private readonly ConcurrentDictionary<string, int> _turns = new();
    private readonly LoopbackServer _server;
    private readonly Uri _gateway;

    internal FaultyProxy(Uri gateway)
    {
        _gateway = gateway;
        _server = new LoopbackServer(ServeAsync);
    }

    internal Uri Endpoint => _server.Endpoint;

    /// <summary>The faults that have happened, "empty page" among them.</summary>
    internal ConcurrentDictionary<string, bool> Faults { get; } = new();

    /// <summary>Whether each kind of fault has hit a request.</summary>
    internal bool HasShownAll => s_faults.All(Faults.ContainsKey);

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _http.Dispose();
    }

    private async Task<ServerAnswer> ServeAsync(ServerRequest request)
    {
        string fault = "";
        if (_seen.TryAdd(request.Method + request.Target, true))
        {
            // Each kind of request meets the faults in turn. The last two take time, so they come once.
            string kind = request.Method + (request.Key.Length == 0 ? " bucket" : " object");
            int turn = _turns.AddOrUpdate(kind, 0, (_, before) => before + 1);
            fault = s_faults[turn < s_faults.Length ? turn : turn % (s_faults.Length - 2)];
            Faults[fault] = true;
        }

        return fault switch
        {
            "429" => new ServerAnswer(429, "<html>Too many requests"u8.ToArray()),
            "503" => ServerAnswer.Error(503, "SlowDown", ("Retry-After", "0")),
            "RequestTimeout" => ServerAnswer.Error(400, fault),
            _ => (EmptyPage(request) ?? await ForwardAsync(request)) with
            {
                Arrival = fault.Length == 0 ? Arrival.Whole : Enum.Parse<Arrival>(fault),
            },
        };
    }

    // It points to "!", which stands before all keys of the tests; our gateways' tokens are keys in base64.
    private ServerAnswer? EmptyPage(ServerRequest request)
    {
        if (
            !request.IsListing
            || (request["continuation-token"] ?? request["start-after"] ?? request["key-marker"]) != null
        )
        {
            return null;
        }

        Faults["empty page"] = true;
        (string root, string next) = request["versions"] is null
            ? ("ListBucketResult", $"<NextContinuationToken>{Convert.ToBase64String("!"u8)}</NextContinuationToken>")
            : ("ListVersionsResult", "<NextKeyMarker>!</NextKeyMarker>");
        return ServerAnswer.Xml($"<{root}><IsTruncated>true</IsTruncated>{next}</{root}>");
    }

    private async Task<ServerAnswer> ForwardAsync(ServerRequest request)
    {
        var address = new Uri(
            _gateway.GetLeftPart(UriPartial.Authority) + request.Target,
            new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true }
        );
        using var message = new HttpRequestMessage(new HttpMethod(request.Method), address);
        message.Content = request.Headers.ContainsKey("Content-Length") ? new ByteArrayContent(request.Body) : null;
        foreach ((string name, string value) in request.Headers)
        {
            if (!message.Headers.TryAddWithoutValidation(name, value))
            {
                message.Content?.Headers.TryAddWithoutValidation(name, value);
            }
        }

        using HttpResponseMessage answer = await _http.SendAsync(message);
        return new ServerAnswer(
            (int)answer.StatusCode,
            await answer.Content.ReadAsByteArrayAsync(),
            [
                .. answer
                    .Headers.NonValidated.Concat(answer.Content.Headers.NonValidated)
                    .Where(header => header.Key is not ("Transfer-Encoding" or "Connection"))
                    .Select(header => (header.Key, header.Value.ToString())),
            ]
        );
    }
}
