namespace Storage.S3Client.Credentials;

/// <summary>Gives the keys that requests are signed with.</summary>
public interface IKeySource
{
    /// <summary>Keys that are valid now.</summary>
    /// <exception cref="StoreException">There are none.</exception>
    ValueTask<StoreKeys> GetAsync(CancellationToken cancellation);
}

/// <summary>Keys of another store.</summary>
/// <param name="AccessKey">Who asks.</param>
/// <param name="SecretKey">What requests are signed with.</param>
/// <param name="SessionToken">The token of temporary credentials; null for lasting keys.</param>
public sealed record StoreKeys(string AccessKey, string SecretKey, string? SessionToken = null) : IKeySource
{
    /// <inheritdoc/>
    public ValueTask<StoreKeys> GetAsync(CancellationToken cancellation) => new(this);

    /// <summary>The access key alone, so that no secret reaches a log.</summary>
    public override string ToString() => AccessKey;

    /// <summary>Makes keys of what a user wrote.</summary>
    /// <exception cref="StoreException">No header can carry them.</exception>
    internal static StoreKeys Checked(string accessKey, string secretKey, string? token, string origin) =>
        (accessKey + secretKey + token).Any(char.IsControl)
            ? throw new StoreException($"the keys of {origin} hold a line break or another control character")
            : new StoreKeys(accessKey, secretKey, string.IsNullOrEmpty(token) ? null : token);
}
