namespace Storage.Monitor;

/// <summary>Why a monitor does not do what it was asked. The numbers stand in messages between monitors.</summary>
public enum RefusalReason
{
    /// <summary>It does it.</summary>
    None = 0,

    /// <summary>The request is wrong whatever the cluster's state.</summary>
    InvalidRequest = 3,

    /// <summary>Nobody answered in time; a change may have been made or not.</summary>
    TimedOut = 4,

    /// <summary>There is no such OSD, pool, PG, … .</summary>
    NotFound = 5,

    /// <summary>There is one of that name already.</summary>
    AlreadyExists = 6,

    /// <summary>Whoever asks has no right to it.</summary>
    NotPermitted = 7,

    /// <summary>More than the cluster, or a message, takes.</summary>
    LimitReached = 8,

    /// <summary>The cluster's state forbids it, or it does harm and is not confirmed.</summary>
    NotAllowedNow = 9,

    /// <summary>The map changed since the caller read it.</summary>
    MapChanged = 10,

    /// <summary>A number past its range.</summary>
    OutOfRange = 11,

    /// <summary>This release has no such method or feature.</summary>
    NotSupported = 12,

    /// <summary>No quorum, or the leader or OSD that is needed does not answer: nothing was done, and another try may
    /// help.</summary>
    Unavailable = 14,
}

/// <summary>A monitor's answer that it does not do what it was asked.</summary>
/// <param name="Reason">Kind of refusal.</param>
/// <param name="Message">One line for the operator.</param>
public readonly record struct Refusal(RefusalReason Reason, string Message)
{
    /// <summary>No refusal.</summary>
    public static Refusal None => new(RefusalReason.None, "");

    /// <summary>Whether the request was carried out.</summary>
    public bool IsNone => Reason == RefusalReason.None;
}

/// <summary>A monitor refuses a request.</summary>
public sealed class RefusedException : Exception
{
    /// <summary>Refuses a request.</summary>
    /// <param name="refusal">Any but <see cref="Refusal.None"/>.</param>
    public RefusedException(Refusal refusal)
        : base(refusal.Message) => Refusal = refusal;

    /// <summary>Refuses a request.</summary>
    /// <param name="reason">Any but <see cref="RefusalReason.None"/>.</param>
    /// <param name="message">One line for the operator.</param>
    public RefusedException(RefusalReason reason, string message)
        : this(new Refusal(reason, message)) { }

    /// <summary>Why.</summary>
    public Refusal Refusal { get; }

    /// <summary>Kind of refusal.</summary>
    public RefusalReason Reason => Refusal.Reason;

    /// <summary>Refuses a request as <see cref="RefusalReason.NotAllowedNow"/>, unless a condition holds.</summary>
    internal static void ThrowUnless(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new RefusedException(RefusalReason.NotAllowedNow, otherwise);
        }
    }
}
