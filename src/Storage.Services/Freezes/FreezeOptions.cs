namespace Storage.Services;

/// <summary>The pace and the time limits of freezes. Each is measured by one process on its own monotonic clock.
/// </summary>
public sealed record FreezeOptions
{
    /// <summary>How often a caller and an agent check whether the other one has written.</summary>
    public TimeSpan Poll { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>How often an agent lists its guests, and repeats a thaw that has failed.</summary>
    public TimeSpan Survey { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>A caller or an agent counts as dead if it does not answer within this time.</summary>
    public TimeSpan Answer { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long a guest may take to flush and freeze its file systems.</summary>
    public TimeSpan Flush { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>A guest is thawed this long after its freeze, whatever the caller does.</summary>
    public TimeSpan LongestHold { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>How long a call waits for the guest's earlier calls.</summary>
    public TimeSpan Queue { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>How long a freeze without an answer may still take effect although the guest says that it is thawed.
    /// libvirt lets a call wait for 30 seconds until it is that call's turn at the guest agent.</summary>
    public TimeSpan LateFreeze { get; init; } = TimeSpan.FromSeconds(40);

    /// <summary>How long a caller waits until an agent has found a guest that has just started or migrated.</summary>
    internal TimeSpan Discovery => Survey + Answer;

    /// <summary>How long a job or run passes over the further guests of an agent that has not answered.</summary>
    internal TimeSpan Silence => 6 * Answer;

    /// <summary>How long an agent may take from a caller's confirmation to the freeze.</summary>
    internal TimeSpan UntilFrozen => Flush + (2 * Answer);

    /// <summary>The longest time that a call takes for one guest.</summary>
    internal TimeSpan LongestCall => Discovery + Queue + UntilFrozen + LongestHold + (4 * Answer);
}
