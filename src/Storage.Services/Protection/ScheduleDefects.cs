using Storage.Block;
using Storage.Cluster;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>Tells why no run of a schedule can succeed, by the checks that a run makes. It reads nothing.</summary>
/// <param name="map">Has the identities.</param>
/// <param name="targets">The backup targets.</param>
/// <param name="hasAllTargets">False if a pool that may have further ones does not answer.</param>
internal sealed class ScheduleDefects(ClusterMap map, IEnumerable<BackupTargetTable.Entry> targets, bool hasAllTargets)
{
    private readonly Dictionary<string, BackupTargetRecord?> _targets = targets.ToDictionary(
        target => target.Name,
        TryDecode
    );

    /// <summary>Gives the reason as a clause; null if none is known.</summary>
    /// <param name="home">The schedule's pool.</param>
    /// <param name="record">The schedule.</param>
    public string? Find(PoolInfo home, ScheduleRecord record)
    {
        if (record.Schedule.HasPausedSince)
        {
            return "it is paused";
        }

        string creator = record.Schedule.Submitter;
        BackupPlace? ofTenant = null;
        if (!Submitters.IsCluster(creator))
        {
            if (
                map.Security.Entities.GetValueOrDefault(creator) is not { } identity
                || !Submitters.IsSubmitter(identity, record.SubmitterEpoch)
            )
            {
                return $"its creator {creator} was withdrawn";
            }

            if (!identity.Rights.IsOperator && map.FindPool(record.Volume?.PoolId ?? home.Id) is { } pool)
            {
                VolumeName subject = record.Volume is null
                    ? StoredSchedule.SubjectOf(record, pool.Name)
                    : VolumeName.Parse(record.Volume.Name);
                if (identity.Rights.OnVolumes(pool, subject.Namespace) != Access.All)
                {
                    return $"its creator {creator} may no longer write there";
                }

                ofTenant = new BackupPlace(pool.Name, subject.Namespace);
            }
        }

        return record.Schedule.HasTarget && FindInTarget(record.Schedule.Target, ofTenant) is { } defect
            ? $"backup target {record.Schedule.Target} {defect}"
            : null;
    }

    private static BackupTargetRecord? TryDecode(BackupTargetTable.Entry target)
    {
        try
        {
            return BackupTargetRecord.Decode(target.Name, target.Value);
        }
        catch (Wire.MalformedDataException)
        {
            return null; // each of its schedules reports that
        }
    }

    private string? FindInTarget(string name, BackupPlace? ofTenant) =>
        !_targets.TryGetValue(name, out BackupTargetRecord? target) ? (hasAllTargets ? "is gone" : null)
        : target is null ? "is damaged"
        : target.IsReadOnly ? "is read-only"
        : ofTenant is not null && !target.IsOpenTo(ofTenant, Access.All) ? "is no longer open to its creator"
        : null;
}
