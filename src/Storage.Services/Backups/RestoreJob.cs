using Storage.Block;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>Makes a volume of a backup. A later attempt goes on near the place where the last one has ended.</summary>
/// <param name="context">The process.</param>
public sealed class RestoreJob(ServiceContext context) : JobKind<RestoreBackupRequest, FillState>
{
    /// <inheritdoc/>
    public override string Name => "restore";

    /// <summary>The bucket that a command names in place of a target; the job then stays in this process.</summary>
    public DirectBucket? Bucket { get; init; }

    /// <summary>Told the backup's name with its exact time, when this process has found it.</summary>
    public Action<string>? Found { get; init; }

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        RestoreBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = (await WorkAsync(request, context.Store, caller, cancellation)).Require(request);
        VolumeName source = BackupAccess.ParseBackup(request.Backup).Volume;
        return new JobScope(
            name,
            JobScope.Making(name),
            $"a backup of {source} to {name}",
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
        RestoreWork work = await WorkAsync(request, context.Store, caller, cancellation);
        _ = BackupAccess.ParseBackup(request.Backup, caller.Warn);
        (string backup, string identity) = await work.CheckAsync(request);
        Found?.Invoke(backup);
        UnfitPools.Warn(context, caller, VolumeName.Parse(request.Volume));
        return new FillState { Backup = backup, Source = identity };
    }

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        RestoreBackupRequest request,
        FillState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        RestoreWork work = await WorkAsync(request, run.Store, run.Caller, cancellation);
        VolumeInfo volume = await work.RunAsync(request, state, run);
        VolumeName original = BackupAccess.ParseBackup(state.Backup).Volume;
        string id = work.Content!.VolumeId;

        // The original may have been renamed after this backup. The trash has it under its last name.
        if (
            volume.Name == original
            || (await run.Store.Trash.FindAsync(volume.Name, cancellation)).Any(trashed => trashed.Id == id)
        )
        {
            PlannedChange change = PlannedChange.Of(ChangeKind.RestoreBackup, volume) with
            {
                Series = work.Content!.Series,
            };
            await context.Dependents.SettleAsync(change, run.Caller, cancellation);
        }

        if (volume.DataOffset > 0)
        {
            run.Caller.Warn(
                $"volume {volume.Name} is encrypted, so gateways need the passphrase from the time of the backup under "
                    + "that name"
            );
        }

        if (volume.IsShare)
        {
            await new RestoredShare(context, run.Caller, volume, cancellation).ServeAsync(original, work.Content!);
        }

        return VolumeReferences.ResultOf(volume);
    }

    /// <inheritdoc/>
    protected override Task CleanUpAsync(
        RestoreBackupRequest request,
        FillState state,
        JobRun run,
        CancellationToken cancellation
    ) => RestoreWork.CleanUpAsync(request.Volume, state.Source, run, cancellation);

    private async Task<RestoreWork> WorkAsync(
        RestoreBackupRequest request,
        VolumeStore store,
        Caller caller,
        CancellationToken cancellation
    ) => new(store, await BackupAccess.FindAsync(context, request.Target, Bucket, caller, cancellation), cancellation);
}
