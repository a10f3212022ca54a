using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Block;

/// <summary>The pace of exclusive locks, and of gateways' signs of life. Safety does not rest on it: who is too slow is
/// fenced, or finds out before it reads. It decides how soon a dead one is given up.</summary>
public sealed record VolumeLockTimes
{
    /// <summary>How often the owner shows that it is alive, and looks whether somebody else wants the lock.</summary>
    public TimeSpan Renewal { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>How often who waits looks.</summary>
    public TimeSpan Poll { get; init; } = TimeSpan.FromMilliseconds(500);

    /// <summary>An owner that shows no sign of life for this long is fenced and its lock taken over. Longer than the
    /// cluster needs to get over the loss of an OSD that hangs, during which owners cannot renew. Likewise for gateways
    /// that have a volume open.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>A guest that does not use its disk connects again only when it does, maybe with tonight's backup: for
    /// this long after its gateway has restarted the volume counts as open for it.</summary>
    [Experimental(NoPromise.Id)]
    public TimeSpan Absence { get; init; } = TimeSpan.FromHours(36);

    /// <summary>How long an owner that let go for somebody else waits at most for that one to take the lock.</summary>
    public TimeSpan Courtesy { get; init; } = TimeSpan.FromSeconds(1.5);

    /// <summary>An owner that could not renew for this long holds its writes back until it has: it may have been
    /// fenced, and entries of the blocklist do not stay for ever.</summary>
    public TimeSpan LongestUnconfirmed { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary>How long a lock counts as contended after it went from one who is alive to another.</summary>
    internal TimeSpan Contention { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How often the owner of a contended lock, and who waits for it, look. Both read a few bytes each
    /// time.</summary>
    [Experimental(NoPromise.Id)]
    public TimeSpan ContendedPoll { get; init; } = TimeSpan.FromMilliseconds(20);

    /// <summary>How often a gateway shows that it is alive, once for all volumes that it has open in a pool, and looks
    /// what it is asked.</summary>
    [Experimental(NoPromise.Id)]
    public TimeSpan Beat { get; init; } = TimeSpan.FromMilliseconds(500);

    /// <summary>A gateway whose port refuses connections, and that has shown no sign of life for this long, has ended:
    /// its lock need not wait for
    /// <see cref="Patience"/>.</summary>
    internal TimeSpan Silence { get; init; } = TimeSpan.FromSeconds(0.8);

    /// <summary>A gateway that has shown no sign of life for this long is fenced as soon as a multipath host sends I/O
    /// through another one. Time in which its signs of life could not be stored does not count.</summary>
    [Experimental(NoPromise.Id)]
    public TimeSpan PathSilence { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long writes wait at most until a snapshot of several volumes is taken. After that the snapshot has
    /// failed.</summary>
    [Experimental(NoPromise.Id)]
    public TimeSpan LongestGathering { get; init; } = TimeSpan.FromSeconds(5);
}
