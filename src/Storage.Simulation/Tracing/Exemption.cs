namespace Storage.Simulation.Tracing;

/// <summary>The cases in which a check accepts what it otherwise calls a failure, because an injected fault explains
/// it. Each is counted, as in <c>exempt.data_given_up</c>, so that one which grows or dies out shows.</summary>
public enum Exemption
{
    /// <summary>A PG waits for a running OSD whose disk has certainly lost writes.</summary>
    WaitForForgetfulDisk,

    /// <summary>A member has restarted from an older disk, which knows the interval and lacks its work.</summary>
    MemberWentBack,

    /// <summary>A PG goes on without committed entries, whose fate the stage of old disks checks.</summary>
    CommittedForgotten,

    /// <summary>A member's disk was replaced after it had confirmed a write.</summary>
    MemberReplaced,

    /// <summary>A copy that would have outdated a receipt has gone with its disk.</summary>
    ReceiptOfReplacedDisk,

    /// <summary>A committed version has fewer copies than it was promised, because disks were destroyed.</summary>
    CopyDestroyed,

    /// <summary>A removal that was never committed has taken a copy or a shard of a committed version.</summary>
    CopyTakenByUndoneRemoval,

    /// <summary>A stray is removed while its PG has all its copies, but waits for room to move them.</summary>
    StrayOfFullGroup,

    /// <summary>An operator has given data up, so neither logs nor contents are compared with what was written.
    /// </summary>
    DataGivenUp,

    /// <summary>A volume cannot be read while some copy is damaged.</summary>
    UnreadableBesideDamage,

    /// <summary>A write ends without an outcome, because its object is damaged, or because its tier or its PG's record
    /// of it has gone while its client was cut off.</summary>
    WriteLeftInDoubt,

    /// <summary>A command has taken so long that it was fenced as dead.</summary>
    SlowCommandFenced,

    /// <summary>A command has died, so headers are removed that no directory names.</summary>
    HeadersOfDeadCommand,

    /// <summary>An OSD with a sick disk is marked down before the map can say why.</summary>
    SickBeforeMarks,

    /// <summary>An NFS server has died after a close, and its successor refuses the repetition.</summary>
    RepeatedAtNextServer,
}
