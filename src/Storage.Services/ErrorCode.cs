namespace Storage.Services;

/// <summary>Why an operation failed. The API spells these in capitals, as in <c>IN_USE</c>, and programs rely on them:
/// a code never changes its meaning.</summary>
public enum ErrorCode
{
    /// <summary>The request is malformed, or a value is out of range.</summary>
    Invalid,

    /// <summary>The request names something that does not exist.</summary>
    NotFound,

    /// <summary>The name belongs to something else than the request describes.</summary>
    Exists,

    /// <summary>Somebody else made a change at the same time. The request may be repeated.</summary>
    Conflict,

    /// <summary>The volume is open, attached or locked, or a job works on it.</summary>
    InUse,

    /// <summary>The volume has snapshots, which have to go first.</summary>
    HasSnapshots,

    /// <summary>The removal of what the request names has begun.</summary>
    Removing,

    /// <summary>Earlier work on the volume is not finished, and has to be repeated or awaited.</summary>
    Interrupted,

    /// <summary>The request is well formed, but the present state does not allow it.</summary>
    Refused,

    /// <summary>A disk is full, or a quota is reached.</summary>
    Full,

    /// <summary>Stored data cannot be read.</summary>
    Damaged,

    /// <summary>The caller has shown no valid identity.</summary>
    Unauthenticated,

    /// <summary>The caller's identity lacks the capability.</summary>
    NotPermitted,

    /// <summary>The cluster or another store did not answer. The request may be repeated.</summary>
    Unavailable,

    /// <summary>The caller has too many requests under way. The request may be repeated.</summary>
    Busy,

    /// <summary>The job was cancelled.</summary>
    Cancelled,

    /// <summary>The program has a fault; its log tells more.</summary>
    Internal,
}
