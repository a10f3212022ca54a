namespace Storage.S3Client;

/// <summary>Another S3 store refuses a request, does not answer it, or is not configured.</summary>
/// <param name="message">What is wrong; it names the store.</param>
/// <param name="inner">The cause, or null.</param>
public sealed class StoreException(string message, Exception? inner = null) : IOException(message, inner)
{
    /// <summary>The HTTP status of the refusal; 0 if the store sent none.</summary>
    public int Status { get; init; }

    /// <summary>The S3 error code of the refusal, such as <c>NoSuchKey</c>; empty if the store sent none.</summary>
    public string Code { get; init; } = "";

    /// <summary>The store's own words for the refusal, without its address; empty if it sent none.</summary>
    public string Reason { get; init; } = "";

    /// <summary>Whether the same request may succeed later. The client has already repeated it.</summary>
    public bool IsTransient { get; init; }

    /// <summary>Whether this machine does not trust the store's certificate.</summary>
    public bool IsUntrusted { get; init; }

    /// <summary>Whether the bucket exists, and the object or document does not.</summary>
    public bool IsNotFound => Status == 404 && Code != "NoSuchBucket";

    /// <summary>Whether the store lacks the feature that the request uses.</summary>
    public bool IsUnsupported => Status is 501 or 405 || Code == "NotImplemented";

    /// <summary>The refusal came without a reason, and some of its possible reasons pass.</summary>
    internal bool IsUnexplained { get; init; }

    internal TimeSpan RetryAfter { get; init; }

    /// <summary>The region that the store expects in signatures, if it names one.</summary>
    internal string? Region { get; init; }

    /// <summary>The store's clock, if it tells.</summary>
    internal DateTimeOffset? Date { get; init; }
}
