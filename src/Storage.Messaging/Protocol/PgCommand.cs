namespace Storage.Messaging;

/// <summary>What an operator orders of a PG's primary, or of an OSD, through a monitor. The numbers are on the wire:
/// never reuse one.</summary>
public enum PgCommand : byte
{
    /// <summary>Compare the copies' metadata.</summary>
    Scrub = 1,

    /// <summary>Compare the copies' data too.</summary>
    DeepScrub = 2,

    /// <summary>Compare all, and replace copies that are bad. The argument is the OSD to be trusted where nothing is
    /// certain, -1 for none.</summary>
    Repair = 3,

    /// <summary>Tell what scrubs found.</summary>
    ListInconsistent = 4,

    /// <summary>Go back to older versions of the objects that are not found.</summary>
    RevertUnfound = 5,

    /// <summary>Give up the objects that are not found.</summary>
    DeleteUnfound = 6,

    /// <summary>All that was lost with the log is marked. The argument is the epoch that names the loss.</summary>
    EndInventory = 7,

    /// <summary>Count the OSD's read errors and repairs from now on.</summary>
    ClearErrors = 16,

    /// <summary>Tell what the OSD has counted and measured, as JSON.</summary>
    ListMetrics = 17,

    /// <summary>Of the OSD: list clients' operations that are as many milliseconds old as the argument says.</summary>
    ListOperations = 18,

    /// <summary>Of the OSD: let the disk's light blink for as many seconds as the argument says.</summary>
    Identify = 19,

    /// <summary>Of the OSD: check what its next start needs if the argument is 1, and with 0 only tell how that stands.
    /// The answer is empty while the check runs, and then a <see cref="StoreFaults.Verdict"/>.</summary>
    ScrubStore = 24,
}
