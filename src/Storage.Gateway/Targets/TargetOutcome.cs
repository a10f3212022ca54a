namespace Storage.Gateway;

/// <summary>How a host's request has ended.</summary>
public enum TargetStatus
{
    /// <summary>It is done, and durable if it was a change.</summary>
    Ok,

    /// <summary>A reservation keeps this host out. Nothing was done.</summary>
    ReservationConflict,

    /// <summary>A compare-and-write found other data than it expected. Nothing was written.</summary>
    Miscompare,

    /// <summary>This host may not write.</summary>
    ReadOnly,

    /// <summary>The cluster or the pool is full.</summary>
    NoSpace,

    /// <summary>The range does not lie within the volume.</summary>
    OutOfRange,

    /// <summary>It was aborted before it began: by its host, by a preemption or by a reset.</summary>
    Aborted,

    /// <summary>This gateway cannot serve it, and the host should try again on another path. A change may have been
    /// carried out in part or in full, but nothing more of it takes effect once another gateway serves.</summary>
    PathError,

    /// <summary>The data cannot be read or written through any gateway.</summary>
    IoError,
}

/// <summary>The answer to a host's request.</summary>
/// <param name="Status">How it has ended.</param>
/// <param name="MiscompareOffset">With <see cref="TargetStatus.Miscompare"/>: the place of the first byte that differs,
/// counted in bytes from the beginning of the range.</param>
public readonly record struct TargetOutcome(TargetStatus Status, int MiscompareOffset = 0)
{
    /// <summary>Whether the request has succeeded.</summary>
    public bool IsOk => Status == TargetStatus.Ok;
}
