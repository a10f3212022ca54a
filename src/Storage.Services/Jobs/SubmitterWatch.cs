using Storage.Cluster;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>Notices that the submitter of a running job has lost its rights. The runner works with its own identity,
/// so no OSD would stop the work.</summary>
/// <param name="job">The job.</param>
/// <param name="began">The map when the attempt began.</param>
internal sealed class SubmitterWatch(StoredJob job, ClusterMap began)
{
    /// <summary>Says why the job must end; null while its submitter has all rights to its places that it had.</summary>
    public string? FindObstacle(ClusterMap now)
    {
        string name = job.Job.Submitter;
        if (Submitters.IsCluster(name) || began.Security.Entities.GetValueOrDefault(name) is not { } before)
        {
            return null;
        }

        if (now.Security.Entities.GetValueOrDefault(name) is not { } after || after.Created != before.Created)
        {
            return $"{name} has asked for it, and was withdrawn";
        }

        var home = new TenantPlace { PoolId = job.Pool, Namespace = job.Job.Namespace };
        return job.Record.AlsoNames.Append(home).Any(IsLost)
            ? $"{name} has asked for it, and has lost the right"
            : null;

        bool IsLost(TenantPlace place)
        {
            string? inside = place.Namespace.Length == 0 ? null : place.Namespace;
            return began.FindPool(place.PoolId) is { } was
                && now.FindPool(place.PoolId) is { } pool
                && !after.Rights.OnVolumes(pool, inside).HasFlag(before.Rights.OnVolumes(was, inside));
        }
    }
}
