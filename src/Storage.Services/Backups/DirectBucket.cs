namespace Storage.Services;

/// <summary>A bucket that a command names in place of a target. The cluster stores nothing of it, so work on it stays
/// in that command's process. No request of the API can name one.</summary>
/// <param name="Place"><c>BUCKET</c> or <c>BUCKET/PREFIX</c>.</param>
/// <param name="Endpoint">The store's URL; null for the one in this process's settings of the AWS CLI.</param>
/// <param name="CredentialsFile">A file with the keys; null for those in this process's settings.</param>
/// <param name="Passphrase">The passphrase of the backups; null if they are not encrypted.</param>
public sealed record DirectBucket(string Place, string? Endpoint, string? CredentialsFile, byte[]? Passphrase)
{
    /// <summary>The authorities that vouch for the store, as PEM; null for those of the system.</summary>
    public string? CaPem { get; init; }
}
