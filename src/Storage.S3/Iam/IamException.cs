using Storage.S3.Protocol;

namespace Storage.S3.Iam;

/// <summary>A request on IAM, STS or SNS cannot be served; becomes their error document.</summary>
internal sealed class IamException(string code, int status, string message) : Exception(message)
{
    internal string Code => code;

    internal int Status => status;

    /// <summary>An error of S3 as these services report it.</summary>
    internal static IamException Of(S3Exception error) =>
        new(
            error.Error == S3Error.InvalidAccessKeyId ? "InvalidClientTokenId" : error.Error.Code,
            error.Error.Status,
            error.Message
        );

    internal static IamException Missing(string what) => new("NoSuchEntity", 404, $"The {what} cannot be found.");

    internal static IamException Exists(string what) => new("EntityAlreadyExists", 409, $"The {what} already exists.");

    internal static IamException Invalid(string why) => new("ValidationError", 400, why);

    internal static IamException InUse(string advice) =>
        new("DeleteConflict", 409, $"It cannot be deleted now: {advice}.");

    internal static IamException Limit(string why) => new("LimitExceeded", 409, why);

    internal static IamException Denied(string action) =>
        new("AccessDenied", 403, $"The caller is not authorized to perform {action}.");
}
