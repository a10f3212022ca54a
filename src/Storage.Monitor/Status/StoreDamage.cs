using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>What OSDs have last said of damage in their own files. Such an OSD may never start again, and then cannot
/// tell the next leader. So the monitors keep it as the record <c>damage/osd.N</c>: the OSD's UUID, a blank and the
/// text, in UTF-8. It goes when the OSD is purged, or reports no damage.</summary>
internal static class StoreDamage
{
    /// <summary>An OSD's damage; empty if it has told of none.</summary>
    public static string Of(OsdInfo osd, ClusterStatistics statistics, MonitorRecords records) =>
        statistics.Of(osd.Id)?.Faults.Damage
        ?? (Stored(osd.Id, records)?.Split(' ', 2) is [var uuid, var text] && uuid == $"{osd.Uuid}" ? text : "");

    /// <summary>Stores what a report says, if that is news.</summary>
    public static void Note(MapLeader leader, MonitorRecords records, OsdInfo osd, OsdStatistics report)
    {
        string? wanted = report.Faults.Damage.Length == 0 ? null : $"{osd.Uuid} {report.Faults.Damage}";
        if (leader.Map!.Level >= FormatLevel.StoreScrubs && wanted != Stored(osd.Id, records))
        {
            leader.Request(new MapChange(Draft), ("damage", osd.Id));
        }

        Verdict Draft(MapDraft draft, MapChange _)
        {
            draft.Private.Set(KeyOf(osd.Id), wanted is null ? null : Encoding.UTF8.GetBytes(wanted));
            return Verdict.Drafted;
        }
    }

    /// <summary>The OSD leaves the map.</summary>
    public static void Forget(MapDraft draft, OsdId osd)
    {
        if (Stored(osd, draft.Private.Records) is not null)
        {
            draft.Private.Set(KeyOf(osd), null);
        }
    }

    private static string KeyOf(OsdId osd) => $"damage/{osd}";

    private static string? Stored(OsdId osd, MonitorRecords records) =>
        records.Find(KeyOf(osd)) is { } value ? Encoding.UTF8.GetString(value) : null;
}
