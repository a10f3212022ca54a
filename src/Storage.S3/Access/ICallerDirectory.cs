using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Access;

/// <summary>What the code of buckets and objects needs from IAM: who holds credentials, and which policies apply to
/// them. Safe for concurrent use.</summary>
internal interface ICallerDirectory
{
    /// <summary>Finds the secret of an access key.</summary>
    /// <param name="accessKey">The key.</param>
    /// <param name="token">The session token beside it, or empty.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null if there is no such key.</returns>
    /// <exception cref="S3Exception">The token is invalid or has expired.</exception>
    ValueTask<string?> FindSecretAsync(string accessKey, string token, CancellationToken cancellation);

    /// <summary>When a key expires; null if it does not, or is not known.</summary>
    ValueTask<DateTimeOffset?> FindExpiryAsync(string accessKey, CancellationToken cancellation);

    /// <summary>Finds who has credentials that were checked; an empty key stands for an unsigned request.</summary>
    ValueTask<Caller> FindCallerAsync(string accessKey, string token, CancellationToken cancellation);

    /// <summary>The same, without using what the gateway remembers of the credentials.</summary>
    ValueTask<Caller> FindCallerNowAsync(string accessKey, string token, CancellationToken cancellation);

    /// <summary>An account as the caller of work that is done in its name, with what administrators have allowed and
    /// denied it; null if there is no such account.</summary>
    ValueTask<Caller?> FindAccountAsync(string account, CancellationToken cancellation);

    /// <summary>A role as the gateway would take it to work for a bucket.</summary>
    /// <returns>Null unless the role exists in the account of the bucket's owner, and trusts the service
    /// <c>s3.amazonaws.com</c>.</returns>
    ValueTask<Caller?> FindRoleOfServiceAsync(string arn, BucketRecord bucket, CancellationToken cancellation);

    /// <summary>Checks a bucket policy that somebody wants to set, and finds whom its principals name now.</summary>
    /// <returns>The <see cref="PrincipalIds"/> to store beside it; null if there is nothing to store.</returns>
    /// <exception cref="S3Exception">The policy is refused.</exception>
    ValueTask<string?> FindPrincipalIdsAsync(string bucketPolicy, CancellationToken cancellation);
}
