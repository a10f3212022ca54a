using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Finds jobs.</summary>
internal static class JobFinder
{
    /// <summary>Finds the unfinished jobs that work in a pool or read from it.</summary>
    public static Task OfPoolAsync(Inquiry inquiry) =>
        AddActiveAsync(
            inquiry,
            job => job.Pool == inquiry.Pool.Id || job.Record.AlsoNames.Any(place => place.PoolId == inquiry.Pool.Id),
            DependentFate.Stays,
            _ => $"cannot finish without pool {inquiry.Pool.Name}"
        );

    /// <summary>Finds the unfinished jobs that use a backup target.</summary>
    public static Task OfTargetAsync(Inquiry inquiry) =>
        AddActiveAsync(inquiry, job => TargetOf(job) == inquiry.Change.Name, DependentFate.Refuses, IsUnfinished);

    /// <summary>Finds the unfinished jobs that run with the rights of an identity.</summary>
    public static Task OfSubmitterAsync(Inquiry inquiry) =>
        AddActiveAsync(
            inquiry,
            job => job.Job.Submitter == inquiry.Change.Name,
            DependentFate.Ends,
            _ => $"was started by {inquiry.Change.Name}, and fails"
        );

    /// <summary>Finds the unfinished jobs that were started on a node.</summary>
    public static Task OfNodeAsync(Inquiry inquiry) =>
        AddActiveAsync(
            inquiry,
            job => job.Job.Submitter == inquiry.Change.Name,
            DependentFate.Follows,
            job =>
                job.Record.IsPinned
                    ? "ends with the command that runs it, because only that has its secrets"
                    : NodeFinder.GoesOn(inquiry)
        );

    /// <summary>Finds the jobs of a namespace. Those that have ended name its tenant's volumes, so they go with it.
    /// </summary>
    public static Task InNamespaceAsync(Inquiry inquiry) =>
        inquiry.InEachAsync(WithJobs(inquiry, [inquiry.Pool]), async pool =>
        {
            var table = new JobTable(inquiry.Store.Client, pool.Id);
            List<(string Key, string Id)> index = await table.ListIndexAsync(
                $"{JobTable.TenantKeys}{inquiry.Change.Name}/",
                "",
                int.MaxValue,
                inquiry.Cancellation
            );
            foreach (StoredJob job in await table.ReadAsync(index.Select(entry => entry.Id), inquiry.Cancellation))
            {
                inquiry.Add(
                    job.Job.Done
                        ? new(DependentKind.Job, DependentFate.Ends, null, null, () =>
                            table.TryRemoveAsync(job, inquiry.Cancellation).AsTask()
                        )
                        : Describe(pool, job, DependentFate.Refuses, IsUnfinished(job))
                );
            }
        });

    private static string IsUnfinished(StoredJob job) =>
        $"is not finished (wait for it, or run 'storage job cancel {job.Id}')";

    private static string? TargetOf(StoredJob job) =>
        job.Job.Kind switch
        {
            "backup" => CreateBackupRequest.Parser.ParseFrom(job.Record.Request).Target,
            "restore" or "restore-in-place" => RestoreBackupRequest.Parser.ParseFrom(job.Record.Request).Target,
            "import" => ImportVolumeRequest.Parser.ParseFrom(job.Record.Request).Target,
            _ => null,
        };

    private static IEnumerable<PoolInfo> WithJobs(Inquiry inquiry, IEnumerable<PoolInfo> pools) =>
        inquiry.Map.Level < FormatLevel.OperatorObjects ? [] : pools;

    // The description may name other tenants' volumes, so the text has only the id and the kind.
    private static FoundDependent Describe(PoolInfo pool, StoredJob job, DependentFate fate, string predicate) =>
        new(
            DependentKind.Job,
            fate,
            $"the {job.Job.Kind} job {job.Id} {predicate}",
            new VolumeName(pool.Name, job.Tenant.Length == 0 ? "" : job.Tenant + "/")
        );

    private static Task AddActiveAsync(
        Inquiry inquiry,
        Func<StoredJob, bool> depends,
        DependentFate fate,
        Func<StoredJob, string> predicate
    ) => inquiry.InEachAsync(WithJobs(inquiry, inquiry.VolumePools), async pool =>
        {
            var table = new JobTable(inquiry.Store.Client, pool.Id);
            foreach (StoredJob job in (await table.ReadActiveAsync(inquiry.Cancellation)).Where(depends))
            {
                inquiry.Add(Describe(pool, job, fate, predicate(job)));
            }
        });
}
