namespace Storage.Daemons.Logins;

/// <summary>Why a login has failed, by what the user does next.</summary>
public enum LoginFailure
{
    /// <summary>The proof is wrong, or gives no rights.</summary>
    Refused,

    /// <summary>There were too many wrong tries, so the user has to wait.</summary>
    Throttled,

    /// <summary>The provider cannot be used. The message is meant for operators only.</summary>
    Unavailable,
}

/// <summary>A login, or the confirmation of one, has failed.</summary>
public sealed class LoginFailedException(LoginFailure failure, string message, Exception? cause = null)
    : Exception(message, cause)
{
    /// <summary>The kind of failure.</summary>
    public LoginFailure Failure => failure;

    /// <summary>Who has tried, for the audit log. An unknown name is left out, because it may be a password in the
    /// wrong field.</summary>
    public string Who { get; init; } = "(an unknown user)";

    /// <summary>The one answer to an unknown user and to a wrong password.</summary>
    /// <param name="who">The user's name, if there is such a user.</param>
    public static LoginFailedException WrongPassword(string? who)
    {
        const string Text = "the user or the password is wrong";
        return who is null ? new(LoginFailure.Refused, Text) : new(LoginFailure.Refused, Text) { Who = who };
    }
}
