using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What a primary wants of the monitors, and what is known of other OSDs' lives.</summary>
internal interface IMonitorRequests
{
    void RequestUpThru(Epoch want);

    void RequestPgTemp(PgId group, OsdId[] acting);

    /// <summary>Writes a warning into this OSD's log and, if a monitor is there, into the cluster's. Monitors take it
    /// from <see cref="FormatLevel.ForgottenWrites"/> on.</summary>
    void Warn(string text);

    /// <summary>Whether a life of an OSD is proven to be over: its port refused a connection, or the map shows a later
    /// life.</summary>
    bool IsKnownDead(OsdId osd, Epoch upFrom);
}
