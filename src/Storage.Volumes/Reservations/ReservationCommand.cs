namespace Storage.Volumes;

/// <summary>The kinds of persistent reservation, with the numbers of SPC-4. NVMe numbers the same six 1 to 6.</summary>
public enum ReservationType : byte
{
    /// <summary>There is no reservation.</summary>
    None = 0,

    /// <summary>Only the holder writes.</summary>
    WriteExclusive = 1,

    /// <summary>Only the holder reads and writes.</summary>
    ExclusiveAccess = 3,

    /// <summary>Only registrants write.</summary>
    WriteExclusiveRegistrantsOnly = 5,

    /// <summary>Only registrants read and write.</summary>
    ExclusiveAccessRegistrantsOnly = 6,

    /// <summary>Only registrants write, and each of them is a holder.</summary>
    WriteExclusiveAllRegistrants = 7,

    /// <summary>Only registrants read and write, and each of them is a holder.</summary>
    ExclusiveAccessAllRegistrants = 8,
}

/// <summary>What a host asks for. A comment names the protocol where only one of them has the action.</summary>
public enum ReservationAction
{
    /// <summary>SCSI's REGISTER, and with <see cref="ReservationCommand.IgnoresKey"/> REGISTER AND IGNORE EXISTING KEY.
    /// It adds or changes the registration, or removes it if the new key is 0.</summary>
    Register,

    /// <summary>NVMe's Register Reservation Key. A registrant may only repeat its key.</summary>
    RegisterNew,

    /// <summary>NVMe's Replace Reservation Key. The new key 0 unregisters, which is how Linux asks for that.</summary>
    Replace,

    /// <summary>NVMe's Unregister Reservation Key.</summary>
    Unregister,

    /// <summary>RESERVE, or NVMe's Acquire.</summary>
    Reserve,

    /// <summary>Ends the sender's reservation.</summary>
    Release,

    /// <summary>Removes the reservation and all registrations.</summary>
    Clear,

    /// <summary>Removes the registrations with a key, and takes the reservation if they hold it.</summary>
    Preempt,

    /// <summary>Preempts, and aborts the commands of those who were preempted.</summary>
    PreemptAndAbort,

    /// <summary>SCSI's RESERVE(6) and RESERVE(10).</summary>
    ReserveUnit,

    /// <summary>SCSI's RELEASE(6) and RELEASE(10).</summary>
    ReleaseUnit,

    /// <summary>SCSI's reset of the logical unit or the target. It aborts the commands of all hosts and ends a
    /// reservation by <see cref="ReserveUnit"/>. Persistent reservations stay.</summary>
    Reset,
}

/// <summary>How a <see cref="ReservationCommand"/> has ended. Only <see cref="Ok"/> has changed anything, though a
/// <see cref="PathError"/> leaves that unknown.</summary>
public enum ReservationOutcome
{
    /// <summary>It is done and durable.</summary>
    Ok,

    /// <summary>The reservation conflict of either protocol.</summary>
    Conflict,

    /// <summary>The type is none of the six: INVALID FIELD IN CDB, or NVMe's Invalid Field.</summary>
    InvalidType,

    /// <summary>A key is 0 where it must not be: INVALID FIELD IN PARAMETER LIST, or NVMe's Invalid Field.</summary>
    InvalidKey,

    /// <summary>The holder has named another type than it holds: INVALID RELEASE OF PERSISTENT RESERVATION, or NVMe's
    /// Invalid Field.</summary>
    InvalidRelease,

    /// <summary>There are <see cref="ReservationState.MostRegistrations"/> already: INSUFFICIENT REGISTRATION
    /// RESOURCES.</summary>
    TooManyRegistrations,

    /// <summary>The host may only read, or the target is a snapshot: WRITE PROTECTED.</summary>
    ReadOnly,

    /// <summary>This gateway cannot serve the volume now. The host is to try another path.</summary>
    PathError,
}

/// <summary>The classes of commands that reservations tell apart. INQUIRY, REPORT LUNS, REQUEST SENSE, REPORT TARGET
/// PORT GROUPS and NVMe's Identify are in none of them, since they never conflict.</summary>
public enum ReservationAccess
{
    /// <summary>TEST UNIT READY and START STOP UNIT, which only RESERVE(6) keeps out.</summary>
    Status,

    /// <summary>Reads, compares, GET LBA STATUS and MODE SENSE.</summary>
    Read,

    /// <summary>Whatever changes the volume, and flushes.</summary>
    Write,
}

/// <summary>One command of a host about reservations.</summary>
/// <param name="Action">What it asks for.</param>
/// <param name="Key">The key that the host has: RESERVATION KEY, or CRKEY.</param>
/// <param name="ActionKey">The new key, or the key to preempt: SERVICE ACTION RESERVATION KEY, NRKEY or PRKEY.</param>
/// <param name="Type">The type to reserve or release. It need not be valid.</param>
public readonly record struct ReservationCommand(
    ReservationAction Action,
    ulong Key = 0,
    ulong ActionKey = 0,
    ReservationType Type = ReservationType.None
)
{
    /// <summary>When registering, replacing or unregistering, <see cref="Key"/> is not checked.</summary>
    public bool IgnoresKey { get; init; }

    /// <summary>When registering, ALL_TG_PT: the registration holds for this initiator port at every portal.</summary>
    public bool AllPorts { get; init; }

    /// <summary>When registering, replacing or unregistering, APTPL or CPTPL; null for no change.</summary>
    public bool? Persists { get; init; }
}
