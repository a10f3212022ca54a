using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Moves a volume to another pool: it switches the volume to its new place, and then flattens it there. A move
/// that stops leaves a volume that guests can use, in the old place or in the new one.</summary>
/// <param name="context">The process.</param>
public sealed class MoveJob(ServiceContext context) : JobKind<MoveVolumeRequest, MoveState>
{
    /// <inheritdoc/>
    public override string Name => "move";

    /// <inheritdoc/>
    public override bool ChecksRightsItself => true;

    /// <inheritdoc/>
    protected override VolumeReference? SourceOf(MoveState state) => state.Source;

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        MoveVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        var target = VolumeName.Parse(request.Target);
        await context.Rights.RequireAsync(caller, request.Target, Access.All, cancellation);
        VolumeGuards.RefuseSnapshot(name);
        VolumeGuards.RefuseSnapshot(target);
        return new JobScope(target, JobScope.Making(target), $"{name} to {target}", name);
    }

    /// <inheritdoc/>
    protected override async ValueTask<MoveState> PrepareAsync(
        MoveVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeInfo source, _) = await context.ResolveAsync(caller, request.Volume, Access.All, cancellation);
        if (source.MovedTo is null)
        {
            var target = VolumeName.Parse(request.Target);
            await MirrorAdvice.RefuseNewNameAsync(context, caller, source, "move", target, cancellation);
            await context.Store.Mover.CheckAsync(source, target, cancellation);
            UnfitPools.Warn(context, caller, target);
            await LeftSchedules.WarnAsync(context, caller, source.Name, target, cancellation);
            await caller.BeforeReconnectAsync(context.Store, source.Name, cancellation);
            await caller.BeforeKeyIsMissedAsync(source, target);
            await LastBackups.WarnOfFormerNameAsync(context.Store, source, source.Name, caller, cancellation);
        }
        else if (
            await new VolumeNames(context.Store).FindAsync(source.MovedTo.PoolId, source.MovedTo.Id, cancellation) is
            (VolumeName there, _)
        )
        {
            // A refusal would name the new place.
            await context.Rights.RequireAsync(caller, there.Pool, there.Namespace, Access.Read, cancellation);
        }

        return new MoveState { Source = VolumeReferences.Of(source) };
    }

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        MoveVolumeRequest request,
        MoveState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        if (state.Moved is null)
        {
            VolumeInfo source = await run.FindAsync(state.Source, Access.All, cancellation);
            await context.Rights.RequireAsync(run.Caller, request.Target, Access.All, cancellation);
            GuestRecord? guest = await GuestNotes.FindAsync(run.Store.Client, source, cancellation);
            VolumeInfo there = await run.Store.Mover.RelocateAsync(
                source,
                VolumeName.Parse(request.Target),
                cancellation
            );
            await new TierWishService(context).FollowMoveAsync(source.Place, there, run.Caller, cancellation);
            await (
                guest is null
                    ? Task.CompletedTask
                    : FreezeCall.TellOfMoveAsync(run.Store, context.Freezes, source, guest, cancellation)
            );
            await ShareNamesakes.WarnAsync(context, run.Caller, there, cancellation);
            state.Moved = VolumeReferences.Of(there);
            await run.SaveAsync(state, cancellation);
        }

        VolumeInfo moved = await run.FindAsync(state.Moved, Access.All, cancellation);
        return VolumeReferences.ResultOf(
            await run.Store.Flattener.FlattenAsync(moved, run.Caller.Progress, cancellation)
        );
    }

    /// <summary>In the middle of the switch, the old name leads to a volume that has no name, and guests can open
    /// neither. So a switch that has begun is taken back.</summary>
    protected override async Task CleanUpAsync(
        MoveVolumeRequest request,
        MoveState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        if (state.Moved is null && await run.Store.TryFindAsync(state.Source, cancellation) is { } source)
        {
            await run.Store.Mover.SettleAsync(source, cancellation);
        }
    }
}
