using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>Signs one request by Signature Version 4, whatever it holds.</summary>
internal sealed partial class S3Signer(string accessKey, string secretKey, string service = "s3")
{
    public const string Algorithm = "AWS4-HMAC-SHA256";

    private string _previous = "";

    public string Time { get; } = DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);

    public string Credential => $"{accessKey}/{Scope}";

    private string Scope => $"{Time[..8]}/us-east-1/{service}/aws4_request";

    public static string Hash(ReadOnlySpan<byte> bytes) => Convert.ToHexStringLower(SHA256.HashData(bytes));

    /// <summary>Signs in the headers.</summary>
    /// <param name="call">The request.</param>
    /// <param name="payload">What stands for the body; null for its hash.</param>
    public HttpCall Sign(HttpCall call, string? payload = null)
    {
        payload ??= Hash(call.Body);
        call.With("x-amz-date", Time).With("x-amz-content-sha256", payload);
        string signature = SignRequest(call, payload);
        return call.With(
            "authorization",
            $"{Algorithm} Credential={Credential}, SignedHeaders={NamesOf(call)}, Signature={signature}"
        );
    }

    /// <summary>Signs in the address.</summary>
    public HttpCall Presign(HttpCall call, string expires)
    {
        call.Query.AddRange(
            ("X-Amz-Algorithm", Algorithm),
            ("X-Amz-Credential", Credential),
            ("X-Amz-Date", Time),
            ("X-Amz-Expires", expires),
            ("X-Amz-SignedHeaders", NamesOf(call))
        );
        call.Query.Add(("X-Amz-Signature", SignRequest(call, "UNSIGNED-PAYLOAD")));
        return call;
    }

    /// <summary>Signs the next chunk of the request's body.</summary>
    public string SignChunk(ReadOnlySpan<byte> chunk) =>
        _previous = SignText($"{Algorithm}-PAYLOAD\n{Time}\n{Scope}\n{_previous}\n{Hash([])}\n{Hash(chunk)}");

    public string SignText(string text)
    {
        byte[] key = Encoding.UTF8.GetBytes("AWS4" + secretKey);
        foreach (string part in Scope.Split('/').Append(text))
        {
            key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(part));
        }

        return Convert.ToHexStringLower(key);
    }

    private static IEnumerable<KeyValuePair<string, string>> HeadersOf(HttpCall call) =>
        call.Headers.Append(new("host", call.Host)).OrderBy(header => header.Key, StringComparer.Ordinal);

    private static string NamesOf(HttpCall call) => string.Join(';', HeadersOf(call).Select(header => header.Key));

    [GeneratedRegex("[ \t]+")]
    private static partial Regex Spaces();

    private string SignRequest(HttpCall call, string payload)
    {
        string query = HttpCall.Encode(
            call.Query.OrderBy(one => Uri.EscapeDataString(one.Name), StringComparer.Ordinal)
                .ThenBy(one => Uri.EscapeDataString(one.Value), StringComparer.Ordinal)
        );
        string headers = string.Concat(
            HeadersOf(call).Select(one => $"{one.Key}:{Spaces().Replace(one.Value, " ")}\n")
        );
        string canonical = $"{call.Method}\n{call.Path}\n{query}\n{headers}\n{NamesOf(call)}\n{payload}";
        return _previous = SignText($"{Algorithm}\n{Time}\n{Scope}\n{Hash(Encoding.UTF8.GetBytes(canonical))}");
    }
}
