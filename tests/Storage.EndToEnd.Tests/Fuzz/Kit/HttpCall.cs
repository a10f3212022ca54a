using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>An HTTP answer.</summary>
/// <param name="Status">0 if none came.</param>
/// <param name="Text">Its beginning as it came, with the headers.</param>
internal sealed record HttpAnswer(int Status, string Text)
{
    /// <summary>The first group of a pattern's first match; null without one.</summary>
    public string? Find(string pattern) =>
        Regex.Match(Text, pattern) is { Success: true } match ? match.Groups[1].Value : null;
}

/// <summary>One HTTP/1.1 request on a connection of its own. No library stands between, which would refuse or correct
/// what is odd about it.</summary>
internal sealed class HttpCall(int port, string method, string path)
{
    private const int KeptBytes = 256 << 10;

    public string Method => method;

    /// <summary>Percent-encoded.</summary>
    public string Path => path;

    public string Host => $"127.0.0.1:{port}";

    public List<(string Name, string Value)> Query { get; } = [];

    public Dictionary<string, string> Headers { get; } = new(StringComparer.OrdinalIgnoreCase);

    public byte[] Body { get; set; } = [];

    public static string Encode(IEnumerable<(string Name, string Value)> fields) =>
        string.Join('&', fields.Select(one => $"{Uri.EscapeDataString(one.Name)}={Uri.EscapeDataString(one.Value)}"));

    /// <summary>Sets a header, without the characters that would end it.</summary>
    public HttpCall With(string header, string value)
    {
        Headers[header] = string.Concat(value.Where(c => c is not ('\r' or '\n' or '\0'))).Trim(' ', '\t');
        return this;
    }

    public HttpCall WithForm(IEnumerable<(string Name, string Value)> fields)
    {
        Body = Encoding.UTF8.GetBytes(Encode(fields));
        return With("content-type", "application/x-www-form-urlencoded");
    }

    /// <summary>Sends it whole, and takes the answer.</summary>
    public async Task<HttpAnswer> SendAsync()
    {
        using RawConnection connection = await RawConnection.OpenAsync(port);
        return await ExchangeAsync(connection, [.. Head($"content-length: {Body.Length}"), .. Body]);
    }

    /// <summary>Sends it for a session: now and then in HTTP's chunks, under a false length, or only in part. An
    /// internal error is reported.</summary>
    public async Task<HttpAnswer> FuzzAsync(Session session)
    {
        session.Step = ToString();
        if (session.Random.OneIn(30))
        {
            string length = session.Random.OneIn(2) ? session.Random.NumberText() : $"{Body.Length}";
            byte[] all = [.. Head($"content-length: {length}"), .. Body];
            RawConnection stalled = session.Keep(await RawConnection.OpenAsync(port));
            await stalled.OfferAsync(all.AsMemory(0, all.Length - session.Random.Next(Body.Length + 3)));
            session.Count("cut or stalled");
            return new HttpAnswer(0, "");
        }

        using RawConnection connection = await RawConnection.OpenAsync(port);
        HttpAnswer answer = await ExchangeAsync(
            connection,
            Body.Length > 0 && session.Random.OneIn(20)
                ? [.. Head("transfer-encoding: chunked"), .. InOneChunk(session)]
                : [.. Head($"content-length: {Body.Length}"), .. Body]
        );
        session.Count(answer.Status is >= 200 and < 400 ? Session.Served : $"{answer.Status}");
        if (answer.Status == 500 || answer.Text.Contains("<Code>InternalError<", StringComparison.Ordinal))
        {
            session.Report($"an internal error for {method}", answer.Text);
        }

        return answer;
    }

    public override string ToString() =>
        $"{method} {Start(path)}?{string.Join('&', Query.Select(one => $"{Start(one.Name)}={Start(one.Value)}"))} "
        + string.Join(' ', Headers.Select(header => $"{header.Key}:{Start(header.Value)}"))
        + $" and {Body.Length} bytes: {Encoding.UTF8.GetString(Body.AsSpan(0, Math.Min(Body.Length, 300)))}";

    private static string Start(string text) => text.Length > 40 ? $"{text[..30]}({text.Length})" : text;

    private static async Task<HttpAnswer> ExchangeAsync(RawConnection connection, byte[] request)
    {
        await connection.SendAsync(request); // a server may answer before it has read all
        var buffer = new byte[16 << 10];
        var text = new StringBuilder();
        for (int count; text.Length < KeptBytes && (count = await connection.ReceiveSomeAsync(buffer)) > 0; )
        {
            text.Append(Encoding.Latin1.GetString(buffer, 0, count));
        }

        var answer = new HttpAnswer(0, text.ToString());
        string? status = answer.Find(@"HTTP/1.1 ([2-5]\d\d)");
        return answer with { Status = status is null ? 0 : int.Parse(status, CultureInfo.InvariantCulture) };
    }

    private byte[] InOneChunk(Session session) =>
        [
            .. Encoding.ASCII.GetBytes(
                session.Random.OneIn(4) ? session.Random.Word("-1 z 1ffffffffffffffff") : $"{Body.Length:x}"
            ),
            .. "\r\n"u8,
            .. Body,
            .. "\r\n0\r\n\r\n"u8,
        ];

    private byte[] Head(string framing) =>
        Encoding.UTF8.GetBytes(
            $"{method} {path}{(Query.Count > 0 ? "?" : "")}{Encode(Query)} HTTP/1.1\r\nhost: {Host}\r\n"
                + string.Concat(Headers.Select(header => $"{header.Key}: {header.Value}\r\n"))
                + $"connection: close\r\n{framing}\r\n\r\n"
        );
}
