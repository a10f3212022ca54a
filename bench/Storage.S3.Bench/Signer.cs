using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Storage.S3.Bench;

/// <summary>Writes the heads of requests, with signatures of version 4 that leave the body out.</summary>
internal sealed class Signer(Uri endpoint, string accessKey, string secretKey, string region)
{
    private const string Headers = "host;x-amz-content-sha256;x-amz-date";
    private const string Payload = "UNSIGNED-PAYLOAD";
    private (string Date, byte[] Key) _key = ("", []);

    internal TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>The head of a request.</summary>
    /// <param name="method">GET or PUT.</param>
    /// <param name="path">What needs no encoding.</param>
    /// <param name="query">Parameters in the order of their names, encoded; or empty.</param>
    /// <param name="length">Bytes of the body that follows.</param>
    internal byte[] Head(string method, string path, string query, long length)
    {
        string time = Time.GetUtcNow().ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);
        string date = time[..8];
        (string Date, byte[] Key) key = _key;
        if (key.Date != date)
        {
            byte[] secret = Encoding.ASCII.GetBytes("AWS4" + secretKey);
            _key = key = (date, Sign(Sign(Sign(Sign(secret, date), region), "s3"), "aws4_request"));
        }

        string host = endpoint.Authority;
        string canonical =
            $"{method}\n{path}\n{query}\nhost:{host}\nx-amz-content-sha256:{Payload}\nx-amz-date:{time}\n\n"
            + $"{Headers}\n{Payload}";
        string scope = $"{date}/{region}/s3/aws4_request";
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(canonical)));
        string signature = Convert.ToHexStringLower(Sign(key.Key, $"AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}"));
        return Encoding.ASCII.GetBytes(
            $"{method} {path}{(query.Length > 0 ? "?" + query : "")} HTTP/1.1\r\nHost: {host}\r\n"
                + $"x-amz-content-sha256: {Payload}\r\nx-amz-date: {time}\r\n"
                + $"Authorization: AWS4-HMAC-SHA256 Credential={accessKey}/{scope}, SignedHeaders={Headers}, "
                + $"Signature={signature}\r\nContent-Length: {length}\r\n\r\n"
        );
    }

    private static byte[] Sign(byte[] key, string text) => HMACSHA256.HashData(key, Encoding.ASCII.GetBytes(text));
}
