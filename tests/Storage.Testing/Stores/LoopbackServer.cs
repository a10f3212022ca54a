using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Storage.Tests.Kit.Stores;

/// <summary>What becomes of an answer on its way.</summary>
internal enum Arrival
{
    Whole,

    /// <summary>The connection stays open, and nothing comes.</summary>
    Silent,

    /// <summary>The connection is closed before the answer.</summary>
    Dropped,

    /// <summary>The connection is closed after half of the body.</summary>
    Cut,

    /// <summary>Half of the body comes, and then nothing.</summary>
    Stalled,
}

/// <summary>A request as it came over the wire.</summary>
internal sealed record ServerRequest(string Method, string Target, Dictionary<string, string> Headers, byte[] Body)
{
    /// <summary>The decoded path behind the bucket's name.</summary>
    internal string Key => Uri.UnescapeDataString(Target.Split('?')[0].Split('/', 3).ElementAtOrDefault(2) ?? "");

    /// <summary>A decoded parameter, or null.</summary>
    internal string? this[string name] =>
        (Target.Split('?').ElementAtOrDefault(1) ?? "")
            .Split('&')
            .Select(pair => pair.Split('='))
            .Where(pair => pair[0] == name)
            .Select(pair => Uri.UnescapeDataString(pair.ElementAtOrDefault(1) ?? ""))
            .FirstOrDefault();

    internal bool IsListing => Method == "GET" && (this["list-type"] ?? this["versions"]) is not null;
}

/// <summary>An answer; for HEAD the body only gives the length, unless a header does.</summary>
internal sealed record ServerAnswer(int Status, byte[] Body, params (string Name, string Value)[] Headers)
{
    internal Arrival Arrival { get; init; }

    internal static ServerAnswer Xml(string text) => new(200, Encoding.UTF8.GetBytes(text));

    internal static ServerAnswer Error(int status, string code, params (string, string)[] headers) =>
        new(status, Encoding.UTF8.GetBytes($"<Error><Code>{code}</Code><Message>{code}</Message></Error>"), headers);
}

/// <summary>An HTTP server on a loopback port that can misbehave in ways that Kestrel prevents.</summary>
internal sealed class LoopbackServer : IAsyncDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _ending = new();
    private readonly Func<ServerRequest, Task<ServerAnswer>> _serve;
    private readonly Task _accepting;

    internal LoopbackServer(Func<ServerRequest, ServerAnswer> serve)
        : this(request => Task.FromResult(serve(request))) { }

    internal LoopbackServer(Func<ServerRequest, Task<ServerAnswer>> serve)
    {
        _serve = serve;
        _listener.Start();
        Endpoint = new Uri($"http://{_listener.LocalEndpoint}");
        _accepting = Task.Run(AcceptAsync);
    }

    internal Uri Endpoint { get; }

    internal ConcurrentQueue<ServerRequest> Requests { get; } = new();

    /// <summary>Ends all connections, and throws what serving a request threw.</summary>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _accepting;
        _listener.Dispose();
        _ending.Dispose();
    }

    private async Task AcceptAsync()
    {
        var connections = new List<Task>();
        try
        {
            while (true)
            {
                connections.Add(ServeAsync(await _listener.AcceptSocketAsync(_ending.Token)));
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(connections);
        }
    }

    private async Task ServeAsync(Socket socket)
    {
        socket.NoDelay = true;
        await using var stream = new NetworkStream(socket, ownsSocket: true);
        try
        {
            while (await ReadAsync(stream) is { } request)
            {
                Requests.Enqueue(request);
                ServerAnswer answer = await _serve(request);
                await WriteAsync(stream, request, answer);
                if (answer.Arrival is Arrival.Silent or Arrival.Stalled)
                {
                    await stream.CopyToAsync(Stream.Null, _ending.Token); // until the client gives up
                }

                if (answer.Arrival != Arrival.Whole)
                {
                    return;
                }
            }
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            // The client has hung up, or the test ends.
        }
    }

    private async Task<ServerRequest?> ReadAsync(Stream stream)
    {
        byte[] buffer = new byte[16 << 10];
        int length = 0;
        int end;
        while ((end = buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8)) < 0)
        {
            int count = await stream.ReadAsync(buffer.AsMemory(length), _ending.Token);
            if (count == 0)
            {
                return null;
            }

            length += count;
        }

        string[] lines = Encoding.UTF8.GetString(buffer, 0, end).Split("\r\n");
        Dictionary<string, string> headers = lines
            .Skip(1)
            .Select(line => line.Split(':', 2, StringSplitOptions.TrimEntries))
            .ToDictionary(pair => pair[0], pair => pair[1], StringComparer.OrdinalIgnoreCase);
        if (headers.Remove("Expect"))
        {
            await stream.WriteAsync("HTTP/1.1 100 Continue\r\n\r\n"u8.ToArray(), _ending.Token);
        }

        var body = new byte[int.Parse(headers.GetValueOrDefault("Content-Length", "0"), CultureInfo.InvariantCulture)];
        buffer.AsSpan((end + 4)..length).CopyTo(body);
        await stream.ReadExactlyAsync(body.AsMemory(length - end - 4), _ending.Token);
        return new ServerRequest(lines[0].Split(' ')[0], lines[0].Split(' ')[1], headers, body);
    }

    private async Task WriteAsync(Stream stream, ServerRequest request, ServerAnswer answer)
    {
        if (answer.Arrival is Arrival.Silent or Arrival.Dropped)
        {
            return;
        }

        string headers = string.Concat(
            answer
                .Headers.Append((Name: "Content-Length", Value: $"{answer.Body.Length}"))
                .DistinctBy(header => header.Name)
                .Select(header => $"{header.Name}: {header.Value}\r\n")
        );
        int length =
            request.Method == "HEAD" ? 0
            : answer.Arrival == Arrival.Whole ? answer.Body.Length
            : answer.Body.Length / 2;
        await stream.WriteAsync(Encoding.UTF8.GetBytes($"HTTP/1.1 {answer.Status} X\r\n{headers}\r\n"), _ending.Token);
        await stream.WriteAsync(answer.Body.AsMemory(0, length), _ending.Token);
    }
}
