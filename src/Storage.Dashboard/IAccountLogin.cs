namespace Storage.Dashboard;

/// <summary>An S3 account that a visitor works with.</summary>
internal interface IAccountLogin
{
    /// <summary>The account's name.</summary>
    string Account { get; }

    /// <summary>Whether its keys end with the login. Such keys cannot manage permanent ones.</summary>
    bool IsTemporary { get; }

    /// <summary>Gets keys that the S3 gateways accept.</summary>
    ValueTask<LoginKeys> GetKeysAsync(CancellationToken cancellation);
}

/// <summary>What signs a visitor's S3 requests. Only temporary keys have a token and an end.</summary>
internal sealed record LoginKeys(string AccessKey, string SecretKey, string? SessionToken, DateTimeOffset? Expires)
{
    /// <summary>Leaves the secrets out, so that no log shows them.</summary>
    public override string ToString() => AccessKey;
}
