namespace Storage.S3.Users;

/// <summary>Why an operator's request about users, keys or other stores was refused.</summary>
public enum S3AdminProblem
{
    /// <summary>A value is malformed or out of range.</summary>
    Invalid,

    /// <summary>The request names something that does not exist.</summary>
    NotFound,

    /// <summary>The name is taken.</summary>
    Exists,

    /// <summary>The removal of the user has begun.</summary>
    Removing,

    /// <summary>The present state does not allow it, or a limit is reached.</summary>
    Refused,
}

/// <summary>An operator's request about users, keys or other stores was refused.</summary>
/// <param name="problem">Why, for programs.</param>
/// <param name="message">Why, for people.</param>
/// <param name="inner">The cause; null for none.</param>
public sealed class S3AdminException(S3AdminProblem problem, string message, Exception? inner = null)
    : InvalidOperationException(message, inner)
{
    /// <summary>Why the request was refused.</summary>
    public S3AdminProblem Problem => problem;

    internal static S3AdminException NoUser(string user) => new(S3AdminProblem.NotFound, $"there is no user '{user}'");
}
