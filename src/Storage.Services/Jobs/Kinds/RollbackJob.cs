using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// Rolls a volume back. The submitter marks the volume, so that nobody can open it, and a runner changes data only
/// while that mark is there. So no attempt can undo what a guest has written since: a guest writes only after the mark
/// is gone, and no runner sets it again.
/// </summary>
/// <param name="context">The process.</param>
public sealed class RollbackJob(ServiceContext context) : JobKind<RollBackVolumeRequest, RollbackState>
{
    /// <inheritdoc/>
    public override string Name => "rollback";

    /// <inheritdoc/>
    public override bool HasFirstStep => true;

    /// <inheritdoc/>
    public override bool ChecksRightsItself => true;

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        RollBackVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Snapshot, Access.All, cancellation);
        string snapshot = VolumeGuards.NeedSnapshot(name);
        return new JobScope(name, $"rollback {name.Name}", $"{name with { Snapshot = null }} to snapshot {snapshot}");
    }

    /// <inheritdoc/>
    protected override async ValueTask<RollbackState> PrepareAsync(
        RollBackVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeInfo volume, string? snapshot) = await context.ResolveAsync(
            caller,
            request.Snapshot,
            Access.All,
            cancellation
        );
        VolumeRollbacks.RefuseRollback(volume, snapshot!);
        await FormerPassphrases.BeforeRollbackAsync(context, volume, snapshot!, caller, cancellation);
        return new RollbackState
        {
            Volume = VolumeReferences.Of(volume),
            SnapshotId = volume.Snapshots.Find(snapshot!)!.Id,
        };
    }

    /// <inheritdoc/>
    protected override async Task BeginAsync(
        RollBackVolumeRequest request,
        RollbackState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        VolumeInfo volume = await run.FindAsync(state.Volume, Access.All, cancellation);
        await run.Store.Rollbacks.MarkAsync(volume, state.SnapshotId, cancellation);
    }

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        RollBackVolumeRequest request,
        RollbackState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        VolumeInfo volume = await run.FindAsync(state.Volume, Access.All, cancellation);
        VolumeInfo? after = await run.Store.Rollbacks.TryFinishAsync(
            volume,
            state.SnapshotId,
            run.Caller.Progress,
            () =>
            {
                state.IsDataDone = true;
                return run.SaveAsync(state, cancellation);
            },
            cancellation
        );
        if (
            after is null
            && !state.IsDataDone
            && !VolumeRollbacks.WasResumed(
                await run.FindAsync(state.Volume, Access.All, cancellation),
                state.SnapshotId
            )
        )
        {
            throw new ServiceException(
                ErrorCode.Conflict,
                $"another rollback of volume {volume.Name} has replaced this one: repeat it if it is still needed"
            );
        }

        run.WasFoundDone = after is null;
        return VolumeReferences.ResultOf(after ?? volume);
    }
}
