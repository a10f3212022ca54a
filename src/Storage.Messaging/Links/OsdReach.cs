using Storage.Cluster;

namespace Storage.Messaging.Links;

/// <summary>Judges whether a gateway is cut off from OSDs that the others reach, as the map shows by having them up.
/// </summary>
public sealed class OsdReach
{
    // A host that dies takes only a part of the probed OSDs with it.
    private const int SecondsForMost = 4;

    // By then the monitors have marked a dead OSD down, and the probe of one that has returned was dialled anew.
    private const int SecondsForOne = 13;

    private Dictionary<OsdId, TimeSpan> _upSince = [];

    /// <summary>Names the OSDs that the gateway misses, if it counts as cut off; otherwise null.</summary>
    public string? Problem { get; private set; }

    /// <summary>Judges anew; to be called at least once a second.</summary>
    /// <param name="now">Time on the loop.</param>
    /// <param name="links">The probed OSDs that are up, and for how long the link to each has carried nothing.</param>
    public void Update(TimeSpan now, IEnumerable<(OsdId Osd, int Seconds)> links)
    {
        (OsdId Osd, int Seconds)[] all = [.. links];
        _upSince = all.ToDictionary(link => link.Osd, link => _upSince.GetValueOrDefault(link.Osd, now));
        OsdId[] missed = MissedFor(SecondsForMost);
        Problem =
            2 * missed.Length > all.Length || MissedFor(SecondsForOne).Length > 0
                ? $"it does not reach {string.Join(", ", missed.Select(osd => $"osd.{osd.Value}"))}"
                : null;

        // Silence while an OSD was down says nothing about the link.
        OsdId[] MissedFor(int seconds) =>
            [
                .. from link in all
                where link.Seconds >= seconds && now - _upSince[link.Osd] >= TimeSpan.FromSeconds(seconds - 1)
                select link.Osd,
            ];
    }
}
