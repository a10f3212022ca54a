using System.Globalization;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>An answer as it came.</summary>
internal sealed record WireAnswer(int Status, Dictionary<string, string> Headers, byte[] Body)
{
    internal string Text => Encoding.UTF8.GetString(Body);

    internal string Header(string name) => Headers.GetValueOrDefault(name, "");
}

/// <summary>One connection to a gateway, byte by byte: says what is sent when, and signs by Signature Version 4 on its
/// own.</summary>
internal sealed class WireClient : IDisposable
{
    private readonly TcpClient _socket;
    private readonly NetworkStream _stream;
    private readonly GatewayFixture _gateway;
    private readonly List<byte> _read = [];
    private (string Date, string Signature) _last = ("", "");

    private WireClient(GatewayFixture gateway, TcpClient socket)
    {
        _gateway = gateway;
        _socket = socket;
        _stream = socket.GetStream();
    }

    internal static async Task<WireClient> ConnectAsync(GatewayFixture gateway)
    {
        var socket = new TcpClient { NoDelay = true };
        await socket.ConnectAsync(gateway.Endpoint.Host, gateway.Endpoint.Port);
        return new WireClient(gateway, socket);
    }

    /// <summary>Sends one request on a connection of its own, and reads its answer.</summary>
    internal static async Task<WireAnswer> SendAsync(
        GatewayFixture gateway,
        string method,
        string target,
        string[]? headers = null,
        string body = "",
        string? host = null
    )
    {
        using WireClient client = await ConnectAsync(gateway);
        byte[] bytes = Encoding.UTF8.GetBytes(body);
        await client.SendHeadAsync(method, target, bytes.Length, headers, host);
        await client.SendAsync(bytes);
        return await client.ReadAsync(method == "HEAD");
    }

    /// <summary>Sends one request on a connection of its own, for its answer's status.</summary>
    internal static async Task<int> StatusAsync(
        GatewayFixture gateway,
        string method,
        string target,
        string[]? headers = null,
        string body = "",
        string? host = null
    ) => (await SendAsync(gateway, method, target, headers, body, host)).Status;

    /// <summary>Sends a request's head.</summary>
    /// <param name="method">The method.</param>
    /// <param name="target">Path and query, encoded.</param>
    /// <param name="length">Content-Length.</param>
    /// <param name="headers">Further headers, <c>name: value</c>.</param>
    /// <param name="host">Another host than the one connected to.</param>
    internal Task SendHeadAsync(
        string method,
        string target,
        long length,
        string[]? headers = null,
        string? host = null
    ) => SendAsync(Encoding.UTF8.GetBytes(HeadOf(method, target, length, headers, host)));

    /// <summary>Signs a request's head. It has no Content-Length if the length is null.</summary>
    internal string HeadOf(
        string method,
        string target,
        long? length,
        string[]? headers = null,
        string? host = null,
        string payload = "UNSIGNED-PAYLOAD"
    )
    {
        string date = DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);
        string[] all =
        [
            $"host: {host ?? _gateway.Endpoint.Authority}",
            $"x-amz-date: {date}",
            $"x-amz-content-sha256: {payload}",
            .. headers ?? [],
        ];
        string authorization = Authorize(method, target, date, all, payload);
        return $"{method} {target} HTTP/1.1\r\n{string.Join("\r\n", all)}\r\n"
            + (length is null ? "" : $"Content-Length: {length}\r\n")
            + $"Authorization: {authorization}\r\n\r\n";
    }

    /// <summary>Signs a chunk or a trailer of the request that was signed last.</summary>
    /// <param name="kind">PAYLOAD or TRAILER.</param>
    /// <param name="texts">Those whose hashes are signed.</param>
    internal string SignNext(string kind, params string[] texts) =>
        Sign($"AWS4-HMAC-SHA256-{kind}", _last.Date, [_last.Signature, .. texts.Select(HashOf)]);

    internal Task SendAsync(byte[] data) => _stream.WriteAsync(data).AsTask();

    /// <summary>Reads the next answer; an interim one has no body.</summary>
    internal async Task<WireAnswer> ReadAsync(bool headOnly = false)
    {
        int end;
        while ((end = EndOfHead()) < 0)
        {
            Assert.True(await MoreAsync(), "the connection ended before an answer did");
        }

        string[] lines = Encoding.UTF8.GetString([.. _read[..end]]).Split("\r\n");
        _read.RemoveRange(0, end + 4);
        int status = int.Parse(lines[0].Split(' ')[1], CultureInfo.InvariantCulture);
        var headers = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (string line in lines[1..])
        {
            (string name, string value) = Split(line);
            headers[name] = value;
        }

        if (headers.GetValueOrDefault("Transfer-Encoding", "") == "chunked")
        {
            return new WireAnswer(status, headers, await ReadChunksAsync());
        }

        int length =
            headOnly || status is 100 or 204 or 304
                ? 0
                : int.Parse(headers.GetValueOrDefault("Content-Length", "0"), CultureInfo.InvariantCulture);
        return new WireAnswer(status, headers, await ReadBytesAsync(length));
    }

    /// <summary>Waits until an answer begins.</summary>
    internal async Task ExpectBeginningAsync() =>
        Assert.True(await MoreAsync(), "the connection ended before an answer came");

    /// <summary>Reads all that comes until the gateway ends the connection.</summary>
    internal async Task<string> ReadRestAsync()
    {
        try
        {
            while (await MoreAsync()) { }
        }
        catch (IOException e)
            when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionReset })
        {
            // A connection ends like this if its server has left bytes unread.
        }

        return Encoding.UTF8.GetString([.. _read]);
    }

    public void Dispose() => _socket.Dispose();

    private async Task<bool> MoreAsync()
    {
        var buffer = new byte[64 << 10];
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        int count = await _stream.ReadAsync(buffer, patience.Token);
        _read.AddRange(buffer.AsSpan(0, count));
        return count > 0;
    }

    private async Task<byte[]> ReadBytesAsync(int length)
    {
        while (_read.Count < length)
        {
            Assert.True(await MoreAsync(), "the connection ended before an answer's body did");
        }

        byte[] bytes = [.. _read[..length]];
        _read.RemoveRange(0, length);
        return bytes;
    }

    private async Task<byte[]> ReadChunksAsync()
    {
        var body = new List<byte>();
        while (true)
        {
            var size = new StringBuilder();
            while (size.Length < 2 || size[^1] != '\n')
            {
                size.Append((char)(await ReadBytesAsync(1))[0]);
            }

            int length = int.Parse(size.ToString().Trim(), NumberStyles.HexNumber, CultureInfo.InvariantCulture);
            body.AddRange((await ReadBytesAsync(length + 2))[..length]);
            if (length == 0)
            {
                return [.. body];
            }
        }
    }

    private int EndOfHead()
    {
        for (int i = 0; i + 3 < _read.Count; i++)
        {
            if (_read[i] == '\r' && _read[i + 1] == '\n' && _read[i + 2] == '\r' && _read[i + 3] == '\n')
            {
                return i;
            }
        }

        return -1;
    }

    private static string ScopeOf(string date) => $"{date[..8]}/us-east-1/s3/aws4_request";

    private static string HashOf(string text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    private static (string Name, string Value) Split(string header)
    {
        int colon = header.IndexOf(':', StringComparison.Ordinal);
        return (header[..colon].ToLowerInvariant(), header[(colon + 1)..].Trim());
    }

    private string Authorize(string method, string target, string date, string[] headers, string payload)
    {
        (string Name, string Value)[] signed =
        [
            .. headers
                .Select(Split)
                .Where(header => header.Name == "host" || header.Name.StartsWith("x-amz-", StringComparison.Ordinal))
                .OrderBy(header => header.Name, StringComparer.Ordinal),
        ];
        string names = string.Join(';', signed.Select(header => header.Name));
        string[] parts = target.Split('?', 2);
        IEnumerable<string> parameters =
            parts.Length < 2
                ? []
                : parts[1]
                    .Split('&')
                    .Select(part => part.Contains('=', StringComparison.Ordinal) ? part : part + "=")
                    .OrderBy(part => part.Split('=')[0], StringComparer.Ordinal);
        string canonical =
            $"{method}\n{parts[0]}\n{string.Join('&', parameters)}\n"
            + $"{string.Concat(signed.Select(header => $"{header.Name}:{header.Value}\n"))}\n{names}\n{payload}";
        string signature = Sign("AWS4-HMAC-SHA256", date, [HashOf(canonical)]);
        string credential = $"{_gateway.User.Keys[0].AccessKey}/{ScopeOf(date)}";
        return $"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={signature}";
    }

    private string Sign(string algorithm, string date, string[] lines)
    {
        string scope = ScopeOf(date);
        string text = string.Join('\n', [algorithm, date, scope, .. lines]);
        byte[] key = Encoding.UTF8.GetBytes("AWS4" + _gateway.User.Keys[0].SecretKey);
        foreach (string part in scope.Split('/'))
        {
            key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(part));
        }

        _last = (date, Convert.ToHexStringLower(HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(text))));
        return _last.Signature;
    }
}
