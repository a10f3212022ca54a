using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// Writes backups over volumes that exist: one, or all of a group. As with a <see cref="RollbackJob"/>, the submitter
/// closes the volumes, and a runner changes data only while they are still closed for this job.
/// </summary>
/// <param name="context">The process.</param>
public sealed class InPlaceRestoreJob(ServiceContext context) : JobKind<RestoreBackupRequest, FillState>
{
    /// <inheritdoc/>
    public override string Name => "restore-in-place";

    /// <inheritdoc/>
    public override bool HasFirstStep => true;

    /// <inheritdoc/>
    public override bool ChecksRightsItself => true;

    /// <inheritdoc cref="RestoreJob.Bucket"/>
    public DirectBucket? Bucket { get; init; }

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        RestoreBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string? problem =
            request.Serial.Length > 0 || request.Identifiers.Length > 0
                ? "a restore in place keeps the volume's identifiers; 'storage volume set --serial' changes its serial"
            : request.Group && request.Volume.Length > 0 ? "a group's backups are restored over their own volumes"
            : null;
        if (problem is not null)
        {
            throw new ServiceException(ErrorCode.Invalid, problem);
        }

        BackupAccess access = await AccessAsync(request, caller, cancellation);
        VolumeName source = BackupAccess.ParseBackup(request.Backup).Volume;
        if (request.Group)
        {
            IReadOnlyList<VolumeInfo> members = await ReadMembersAsync(source, access, cancellation);
            return new JobScope(
                source,
                $"restore group {source.Name}",
                $"a backup of group {source} over its volumes",
                [.. members.Select(member => member.Name)]
            );
        }

        access.Require(BackupPlace.Of(source), Access.Read);
        VolumeName name = await context.Rights.RequireAsync(caller, VolumeOf(request), Access.All, cancellation);
        VolumeGuards.RefuseSnapshot(name);
        return new JobScope(
            name,
            JobScope.Making(name),
            $"a backup of {source} over {name}",
            BackupJob.InKnownPools(context, [source])
        );
    }

    /// <inheritdoc/>
    protected override bool ClearSecrets(RestoreBackupRequest request) => Bucket is not null;

    /// <inheritdoc/>
    protected override async ValueTask<FillState> PrepareAsync(
        RestoreBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await AccessAsync(request, caller, cancellation);
        VolumeName source = BackupAccess.ParseBackup(request.Backup, caller.Warn).Volume;
        IReadOnlyList<VolumeInfo> volumes = request.Group
            ? await ReadMembersAsync(source, access, cancellation)
            : [await FindVolumeAsync(request, caller, cancellation)];
        return await new InPlaceRestore(context.Store, access, request, cancellation).PlanAsync(volumes);
    }

    /// <inheritdoc/>
    protected override async Task BeginAsync(
        RestoreBackupRequest request,
        FillState state,
        JobRun run,
        CancellationToken cancellation
    ) => await (await WorkAsync(request, run, cancellation)).BeginAsync(state, run);

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        RestoreBackupRequest request,
        FillState state,
        JobRun run,
        CancellationToken cancellation
    ) => new() { Restored = await (await WorkAsync(request, run, cancellation)).RunAsync(state, run) };

    /// <inheritdoc/>
    protected override Task CleanUpAsync(
        RestoreBackupRequest request,
        FillState state,
        JobRun run,
        CancellationToken cancellation
    ) => InPlaceRestore.CleanUpAsync(state, run, cancellation);

    private static string VolumeOf(RestoreBackupRequest request) =>
        request.Volume.Length > 0 ? request.Volume : BackupAccess.ParseBackup(request.Backup).Volume.ToString();

    private Task<BackupAccess> AccessAsync(
        RestoreBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => BackupAccess.FindAsync(context, request.Target, Bucket, caller, cancellation);

    private async Task<InPlaceRestore> WorkAsync(
        RestoreBackupRequest request,
        JobRun run,
        CancellationToken cancellation
    ) => new(run.Store, (await AccessAsync(request, run.Caller, cancellation)).ForJob(), request, cancellation);

    private async Task<VolumeInfo> FindVolumeAsync(
        RestoreBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        try
        {
            return (await context.ResolveAsync(caller, VolumeOf(request), Access.All, cancellation)).Volume;
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            throw new ServiceException(
                ErrorCode.NotFound,
                $"{e.Message}: to make it, restore with '{request.Backup} {VolumeOf(request)}' and without --in-place",
                e
            );
        }
    }

    private async Task<IReadOnlyList<VolumeInfo>> ReadMembersAsync(
        VolumeName name,
        BackupAccess access,
        CancellationToken cancellation
    )
    {
        access.RequireVolumes(BackupPlace.Of(name), Access.All);
        VolumeGroup group = await context.Store.Groups.GetGroupAsync(name, cancellation);
        IReadOnlyList<VolumeInfo> members = await context.Store.Groups.ReadGroupAsync(group, cancellation);
        foreach (VolumeInfo member in members)
        {
            access.RequireVolumes(BackupPlace.Of(member.Name), Access.All);
            access.Require(BackupPlace.Of(member.Name), Access.Read);
        }

        return members.Count > 0
            ? members
            : throw new ServiceException(ErrorCode.Invalid, $"group {name} has no volumes");
    }
}
