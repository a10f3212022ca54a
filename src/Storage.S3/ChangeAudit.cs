using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Storage.S3.Access;
using Storage.S3.Protocol;

namespace Storage.S3;

/// <summary>A request that the cluster's audit log has to have.</summary>
/// <param name="Who"><c>s3:ACCOUNT</c>, with the user or role after a slash; for a refused login, the access key.
/// </param>
/// <param name="From">The caller's address.</param>
/// <param name="Action">The operation; null for a refused login.</param>
/// <param name="Subject">The bucket, or the names of what an action of IAM is about.</param>
/// <param name="Error">The code of the error that was answered; empty for a success.</param>
/// <param name="IsRefused">Whether the error means that the caller lacks the right.</param>
public sealed record AuditedRequest(
    string Who,
    System.Net.IPAddress? From,
    string? Action,
    string Subject,
    string Error,
    bool IsRefused
);

/// <summary>Picks the requests that change a bucket's settings or an identity, and those whose credentials are wrong.
/// </summary>
internal static partial class ChangeAudit
{
    // By the operation's number, so that a request on an object costs one look.
    private static readonly bool[] s_changesBucket =
    [
        .. Enum.GetNames<S3Action>().Select(name => BucketChange().IsMatch(name)),
    ];

    /// <summary>Marks an operation of S3 if it changes a bucket's settings.</summary>
    public static void Note(RequestOutcome outcome, Caller caller, S3Action action, string bucket) =>
        outcome.Change = s_changesBucket[(int)action] ? (caller, action.ToString(), bucket) : null;

    /// <summary>Null for a request that the log does not have.</summary>
    public static AuditedRequest? Of(HttpContext context, RequestOutcome outcome)
    {
        if (
            outcome.Error
            is "InvalidAccessKeyId"
                or "SignatureDoesNotMatch"
                or "InvalidToken"
                or "UserSuspended"
                or "ExpiredToken"
                or "InvalidIdentityToken"
                or "ExpiredTokenException"
        )
        {
            string claimed = AccessKey()
                .Match(Uri.UnescapeDataString($"{context.Request.Headers.Authorization} {context.Request.QueryString}"))
                .Groups[1]
                .Value;

            // A user who has swapped a key and its secret must not get the secret logged.
            bool isKnown = outcome.Error is "SignatureDoesNotMatch" or "UserSuspended" or "ExpiredToken";
            string who = isKnown || GeneratedKey().IsMatch(claimed) ? claimed : "";
            return new(who, context.Connection.RemoteIpAddress, null, "", outcome.Error, IsRefused: true);
        }

        if (outcome.Change is not var (caller, action, subject))
        {
            return null;
        }

        bool isCut =
            outcome.Error.Length == 0 && context.RequestAborted.IsCancellationRequested && !context.Response.HasStarted;
        return new(
            caller.AuditName,
            context.Connection.RemoteIpAddress,
            action,
            subject,
            isCut ? "the caller has left" : outcome.Error,
            outcome.ErrorStatus == StatusCodes.Status403Forbidden
        );
    }

    [GeneratedRegex("^(Create|Put|Delete)(Bucket|PublicAccessBlock|ObjectLockConfiguration)")]
    private static partial Regex BucketChange();

    [GeneratedRegex("^[A-Z2-7]{20}$")]
    private static partial Regex GeneratedKey();

    [GeneratedRegex(@"(?:Credential=|^AWS |AWSAccessKeyId=)([\w.@-]{1,32})(?:/\d{8}/|[:&]|$)")]
    private static partial Regex AccessKey();
}
