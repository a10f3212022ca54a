using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Xml.Linq;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Storage.S3.Backend;
using Xunit;

namespace Storage.S3.Tests.Kit;

/// <summary>Hands requests to a gateway exactly as a test spells them, without a connection. It signs them by Signature
/// Version 4 on its own; without an access key it is anonymous.</summary>
internal sealed record RawClient(S3Gateway Gateway, string AccessKey = "", string Secret = "", string Token = "")
{
    internal string Host { get; init; } = "s3.test";

    internal string Region { get; init; } = "us-east-1";

    /// <summary>Changes each request just before the gateway gets it.</summary>
    internal Action<HttpContext>? Prepare { get; init; }

    internal static RawClient Of(S3Gateway gateway, S3User user) =>
        new(gateway, user.Keys[0].AccessKey, user.Keys[0].SecretKey);

    /// <summary>The text of the first element of a name in an answer.</summary>
    internal static string Find(WireAnswer answer, string element) =>
        XElement.Parse(answer.Text).Descendants().First(one => one.Name.LocalName == element).Value;

    /// <summary>Sends a request.</summary>
    /// <param name="request">Method and target, as <c>PUT /bucket/key?tagging</c>.</param>
    /// <param name="body">Its body.</param>
    /// <param name="headers">Its headers, <c>name: value</c> each.</param>
    internal Task<WireAnswer> SendAsync(string request, string body = "", params string[] headers) =>
        SendAsync("s3", request, body, headers);

    /// <summary>Sends a request for its status.</summary>
    internal async Task<int> StatusAsync(string request, string body = "", params string[] headers) =>
        (await SendAsync(request, body, headers)).Status;

    /// <summary>Sends a request that has to succeed.</summary>
    internal async Task<WireAnswer> DoAsync(string request, string body = "", params string[] headers) =>
        Succeeded(request, await SendAsync(request, body, headers));

    /// <summary>Sends an action of IAM or STS that has to succeed, with its parameters as <c>NAME=VALUE</c>.</summary>
    internal async Task<WireAnswer> CallAsync(string service, string action, params string[] parameters) =>
        Succeeded(action, await TryCallAsync(service, action, parameters));

    /// <summary>The same for an action that may fail.</summary>
    internal Task<WireAnswer> TryCallAsync(string service, string action, params string[] parameters)
    {
        IEnumerable<string> fields = parameters
            .Select(field => field.Split('=', 2))
            .Select(field => $"{field[0]}={Uri.EscapeDataString(field[1])}");
        string form = string.Join('&', fields.Prepend("Action=" + action));
        return SendAsync(service, "POST /", form, ["content-type: application/x-www-form-urlencoded"]);
    }

    /// <summary>A client with the credentials that an answer of IAM or STS holds.</summary>
    internal RawClient With(WireAnswer credentials) =>
        new(
            Gateway,
            Find(credentials, "AccessKeyId"),
            Find(credentials, "SecretAccessKey"),
            credentials.Text.Contains("<SessionToken>", StringComparison.Ordinal)
                ? Find(credentials, "SessionToken")
                : ""
        );

    /// <summary>The target of a request, presigned by Signature Version 4.</summary>
    internal string Presign(string method, string target)
    {
        string time = Now();
        target +=
            (target.Contains('?', StringComparison.Ordinal) ? '&' : '?')
            + $"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date={time}&X-Amz-Expires=600&X-Amz-SignedHeaders=host"
            + $"&X-Amz-Credential={Uri.EscapeDataString($"{AccessKey}/{ScopeOf(time, "s3")}")}";
        string signature = Sign("s3", time, method, target, new() { ["host"] = Host }, "UNSIGNED-PAYLOAD");
        return $"{target}&X-Amz-Signature={signature}";
    }

    private static WireAnswer Succeeded(string what, WireAnswer answer)
    {
        Assert.True(answer.Status < 300, $"{what}: {answer.Status} {answer.Text}");
        return answer;
    }

    private static string Now() => DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);

    private string ScopeOf(string time, string service) => $"{time[..8]}/{Region}/{service}/aws4_request";

    private static string Hash(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    private async Task<WireAnswer> SendAsync(string service, string request, string body, string[] headers)
    {
        string[] words = request.Split(' ');
        var sent = new SortedDictionary<string, string>(StringComparer.Ordinal) { ["host"] = Host };
        foreach (string[] header in headers.Select(header => header.Split(':', 2)))
        {
            sent[header[0].ToLowerInvariant()] = header[1].Trim();
        }

        if (AccessKey.Length > 0)
        {
            string time = sent["x-amz-date"] = Now();
            sent.TryAdd("x-amz-content-sha256", Hash(body));
            if (Token.Length > 0)
            {
                sent["x-amz-security-token"] = Token;
            }

            sent["authorization"] =
                $"AWS4-HMAC-SHA256 Credential={AccessKey}/{ScopeOf(time, service)}, "
                + $"SignedHeaders={string.Join(';', sent.Keys)}, "
                + $"Signature={Sign(service, time, words[0], words[1], sent, sent["x-amz-content-sha256"])}";
        }

        var context = new DefaultHttpContext();
        IHttpRequestFeature target = context.Features.GetRequiredFeature<IHttpRequestFeature>();
        string path = words[1].Split('?')[0];
        (target.Method, target.Scheme, target.Protocol) = (words[0], "http", "HTTP/1.1");
        (target.RawTarget, target.Path, target.QueryString) = (words[1], path, words[1][path.Length..]);
        target.Body = new MemoryStream(Encoding.UTF8.GetBytes(body));
        target.Headers.ContentLength = target.Body.Length;
        foreach ((string name, string value) in sent)
        {
            target.Headers[name] = value;
        }

        using var answer = new MemoryStream();
        context.Response.Body = answer;
        Prepare?.Invoke(context);
        await Gateway.HandleAsync(context);
        await context.Response.CompleteAsync();
        return new WireAnswer(
            context.Response.StatusCode,
            context.Response.Headers.ToDictionary(
                header => header.Key,
                header => header.Value.ToString(),
                StringComparer.OrdinalIgnoreCase
            ),
            answer.ToArray()
        );
    }

    private string Sign(
        string service,
        string time,
        string method,
        string target,
        SortedDictionary<string, string> headers,
        string payload
    )
    {
        string[] parts = target.Split('?', 2);
        IEnumerable<string> parameters = parts
            .Skip(1)
            .SelectMany(query => query.Split('&'))
            .Select(part => part.Contains('=', StringComparison.Ordinal) ? part : part + "=")
            .OrderBy(part => part.Split('=')[0], StringComparer.Ordinal);
        string canonical =
            $"{method}\n{parts[0]}\n{string.Join('&', parameters)}\n"
            + string.Concat(headers.Select(header => $"{header.Key}:{header.Value}\n"))
            + $"\n{string.Join(';', headers.Keys)}\n{payload}";
        string scope = ScopeOf(time, service);
        byte[] key = Encoding.UTF8.GetBytes("AWS4" + Secret);
        foreach (string step in scope.Split('/').Append($"AWS4-HMAC-SHA256\n{time}\n{scope}\n{Hash(canonical)}"))
        {
            key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(step));
        }

        return Convert.ToHexStringLower(key);
    }
}
