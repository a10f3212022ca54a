namespace Storage.Iscsi;

/// <summary>The class and detail of a login's status (RFC 7143 §11.13.5).</summary>
internal enum LoginStatus : ushort
{
    Success = 0,
    InitiatorError = 0x0200,
    AuthenticationFailed = 0x0201,
    NotFound = 0x0203,
    UnsupportedVersion = 0x0205,
    TooManyConnections = 0x0206,
    MissingParameter = 0x0207,
    UnsupportedSessionType = 0x0209,
    NoSuchSession = 0x020A,
    ServiceUnavailable = 0x0301,
    OutOfResources = 0x0302,
}

/// <summary>Ends a login. The host gets the status, and the gateway's log gets the message.</summary>
internal sealed class LoginRefusedException(LoginStatus status, string message) : Exception(message)
{
    public LoginStatus Status => status;
}
