using Storage.Cluster;

namespace Storage.Monitor.Notifications;

/// <summary>How clients fare while the monitors have no quorum.</summary>
/// <param name="Harm">The state of the pool that is hit hardest.</param>
/// <param name="Text">Who waits, or that clients go on; without a capital letter and a full stop.</param>
public sealed record ClientOutlook(DataState Harm, string Text)
{
    /// <summary>The OSDs have not been asked yet.</summary>
    public static ClientOutlook Unknown { get; } =
        new(DataState.Unknown, "whether clients go on is not known yet: they wait if an OSD has failed too");

    /// <summary>Whether the monitors that are silent may have a quorum behind a cut link.</summary>
    internal bool MayBeCutOff { get; init; }

    /// <summary>Whether no daemon of another host answers, not even with a refusal.</summary>
    internal bool IsAlone { get; init; }
}
