namespace Storage.S3Client;

/// <summary>Where a bucket of another S3 store is.</summary>
/// <param name="Endpoint">The store, <c>http://HOST:PORT</c>, with a path if it has one; null for AWS.</param>
/// <param name="Bucket">The bucket's name.</param>
/// <param name="Region">The region that signatures name, until the store asks for another one.</param>
public sealed record BucketAddress(Uri? Endpoint, string Bucket, string Region)
{
    /// <summary>At AWS: use the endpoints that are validated under FIPS 140.</summary>
    public bool UsesFips { get; init; }

    /// <summary>At AWS: use the endpoints that have IPv6 addresses too.</summary>
    public bool UsesDualStack { get; init; }

    /// <summary>The authorities that vouch for the store, as PEM; null for those of the system.</summary>
    public string? CaPem { get; init; }

    /// <summary>Scheme, host and port of requests.</summary>
    public string Origin =>
        Endpoint?.GetLeftPart(UriPartial.Authority)
        ?? $"https://{(IsInHost ? Bucket + "." : "")}s3{(UsesFips ? "-fips" : "")}{(UsesDualStack ? ".dualstack" : "")}"
            + $".{Region}.amazonaws.com{(Region.StartsWith("cn-", StringComparison.Ordinal) ? ".cn" : "")}";

    // AWS's certificates cover one label before the region's host name, so a name with dots goes into the path.
    private bool IsInHost => Endpoint is null && IsHostLabel(Bucket);

    /// <summary>The percent-encoded path of an object, or of the bucket if the key is empty.</summary>
    internal string PathOf(string key)
    {
        string encoded = string.Join('/', key.Split('/').Select(Uri.EscapeDataString));
        return IsInHost
            ? "/" + encoded
            : $"{Endpoint?.AbsolutePath.TrimEnd('/')}/{Uri.EscapeDataString(Bucket)}"
                + (key.Length > 0 ? "/" + encoded : "");
    }

    internal static bool IsHostLabel(string text) =>
        text.Length is > 0 and <= 63 && text.All(c => char.IsAsciiLetterLower(c) || char.IsAsciiDigit(c) || c == '-');
}
