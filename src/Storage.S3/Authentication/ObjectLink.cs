using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Authentication;

/// <summary>A link by which anybody may download one object for some time: a presigned URL of Signature Version
/// 4.</summary>
/// <param name="Gateway">Where the link's user reaches an S3 gateway; only its scheme, host and port count.</param>
/// <param name="Region">The region that the gateway expects.</param>
/// <param name="Bucket">The object's bucket.</param>
/// <param name="Key">The object's key.</param>
/// <param name="Lifetime">How long the link works: one second to <see cref="LongestLifetime"/>.</param>
public sealed record ObjectLink(Uri Gateway, string Region, string Bucket, string Key, TimeSpan Lifetime)
{
    /// <summary>Seven days, which is the most that the signature allows.</summary>
    public static TimeSpan LongestLifetime { get; } = TimeSpan.FromDays(7);

    /// <summary>The object's version; null for whichever is the current one.</summary>
    public string? Version { get; init; }

    /// <summary>Whether browsers save the object instead of showing it. The signature covers this.</summary>
    public bool IsAttachment { get; init; }

    /// <summary>Makes the URL. It contains the access key, and nothing from which the secret key follows.</summary>
    public string Sign(AccessKeyPair keys, DateTimeOffset now) => Sign(keys, null, now);

    /// <summary>Makes the URL with keys that may be temporary. The link then ends with them at the latest.</summary>
    public string Sign(AccessKeyPair keys, string? sessionToken, DateTimeOffset now)
    {
        const string Algorithm = "AWS4-HMAC-SHA256";
        string time = now.UtcDateTime.ToString(SignatureV4.TimeFormat, CultureInfo.InvariantCulture);
        string scope = $"{time[..8]}/{Region}/s3/aws4_request";
        string path = S3Uri.Encode($"/{Bucket}/{Key}", keepSlash: true);
        string credential = S3Uri.Encode($"{keys.AccessKey}/{scope}", keepSlash: false);
        string query =
            $"X-Amz-Algorithm={Algorithm}&X-Amz-Credential={credential}&X-Amz-Date={time}"
            + $"&X-Amz-Expires={(long)Lifetime.TotalSeconds}"
            + (sessionToken is null ? "" : $"&X-Amz-Security-Token={S3Uri.Encode(sessionToken, keepSlash: false)}")
            + "&X-Amz-SignedHeaders=host"
            + (IsAttachment ? "&response-content-disposition=attachment" : "")
            + (Version is null ? "" : $"&versionId={S3Uri.Encode(Version, keepSlash: false)}");
        string request = $"GET\n{path}\n{query}\nhost:{Gateway.Authority}\n\nhost\nUNSIGNED-PAYLOAD";
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(request)));
        byte[] key = SignatureV4.KeyOf(keys.SecretKey, time[..8], Region, "s3");
        string signature = SignatureV4.Sign(key, $"{Algorithm}\n{time}\n{scope}\n{hash}");

        // Browsers resolve "." and ".." between slashes. The gateway decodes a path before it checks the signature.
        bool hasDots = Key.Split('/').Any(part => part is "." or "..");
        string sent = "/" + S3Uri.Encode($"{Bucket}/{Key}", keepSlash: !hasDots);
        return $"{Gateway.Scheme}://{Gateway.Authority}{sent}?{query}&X-Amz-Signature={signature}";
    }
}
