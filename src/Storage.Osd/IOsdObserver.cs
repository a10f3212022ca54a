using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Is told of an OSD's rare events, on its loop. A method returns at once, and does not call the OSD.
/// </summary>
public interface IOsdObserver
{
    /// <summary>A copy of a PG has entered another phase.</summary>
    /// <param name="group">The PG.</param>
    /// <param name="phase">The new phase.</param>
    /// <param name="interval">The first epoch of its interval.</param>
    /// <param name="lastUpdate">The newest write that the copy has.</param>
    void OnGroupPhase(PgId group, GroupPhase phase, Epoch interval, PgVersion lastUpdate);

    /// <summary>The OSD begins to report another one to the monitors.</summary>
    /// <param name="peer">The other one.</param>
    /// <param name="isRefused">Its port refuses connections, so its process has ended.</param>
    /// <param name="silence">How long it has not been heard.</param>
    void OnPeerReported(OsdId peer, bool isRefused, TimeSpan silence);

    /// <summary>The OSD takes such a report back.</summary>
    void OnPeerHeard(OsdId peer);
}

/// <summary>What an OSD has counted since its start.</summary>
/// <param name="Reads">Clients' reads.</param>
/// <param name="Writes">Clients' writes.</param>
/// <param name="Commits">Transactions that its disk has made durable.</param>
/// <param name="CommitTime">How long those took together.</param>
/// <param name="ReadErrors">Objects that it has found damaged.</param>
/// <param name="OperationsUnderWay">Clients' operations that it has not answered yet.</param>
public readonly record struct OsdTotals(
    long Reads,
    long Writes,
    long Commits,
    TimeSpan CommitTime,
    long ReadErrors,
    int OperationsUnderWay
);
