using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Flattens a clone. That changes nothing for the clone's readers, so an attempt may stop or begin again at
/// any time, and leaves nothing to remove.</summary>
/// <param name="context">The process.</param>
public sealed class FlattenJob(ServiceContext context) : JobKind<FlattenVolumeRequest, FlattenState>
{
    /// <inheritdoc/>
    public override string Name => "flatten";

    /// <inheritdoc/>
    public override bool ChecksRightsItself => true;

    /// <inheritdoc/>
    protected override VolumeReference? SourceOf(FlattenState state) => state.Volume;

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        FlattenVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        VolumeGuards.RefuseSnapshot(name);

        // The old name of a moved volume leads on, and the result shows where.
        VolumeName[] moved = [];
        if (await context.Store.GetAsync(name, cancellation).OrNullAsync() is { MovedTo: not null })
        {
            moved = [(await context.Store.OpenAsync(name, null, cancellation)).Info.Name];
            await context.Rights.RequireAsync(caller, moved[0].ToString(), Access.All, cancellation);
        }

        return new JobScope(name, $"flatten {name.Name}", name.ToString(), moved);
    }

    /// <inheritdoc/>
    protected override async ValueTask<FlattenState> PrepareAsync(
        FlattenVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeInfo clone, _) = await context.ResolveAsync(caller, request.Volume, Access.All, cancellation);
        clone = clone.MovedTo is null ? clone : (await context.Store.OpenAsync(clone.Name, null, cancellation)).Info;
        context.Store.Guards.RefuseUnlessWhole(clone);
        return new FlattenState { Volume = VolumeReferences.Of(clone) };
    }

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        FlattenVolumeRequest request,
        FlattenState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        VolumeInfo clone = await run.FindAsync(state.Volume, Access.All, cancellation);
        return VolumeReferences.ResultOf(
            await run.Store.Flattener.FlattenAsync(clone, run.Caller.Progress, cancellation)
        );
    }
}
