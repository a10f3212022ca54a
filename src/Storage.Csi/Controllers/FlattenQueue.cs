using Microsoft.Extensions.Logging;

namespace Storage.Csi.Controllers;

/// <summary>Flattens clones in the background, one after the other; used on the services' loop. A tenant's identity
/// cannot leave that to a gateway as a job. What a restart cuts off is harmless: the clone works as before, and the
/// next one in its chain is flattened instead.</summary>
internal sealed class FlattenQueue
{
    private Task _last = Task.CompletedTask;

    /// <summary>Returns at once. The work outlasts the call.</summary>
    public void Add(ControllerCall call, VolumeId clone) =>
        _last = FlattenAsync(_last, call with { Cancellation = CancellationToken.None }, clone);

    private static async Task FlattenAsync(Task before, ControllerCall call, VolumeId id)
    {
        await before;
        try
        {
            if (await call.FindAsync(id) is { IsRemoving: false } clone)
            {
                await call.Store.Flattener.FlattenAsync(clone, null, call.Cancellation);
                call.Log.LogInformation("volume {Volume} was flattened", clone.Name);
            }
        }
#pragma warning disable CA1031 // logged: one clone must not stop those that wait
        catch (Exception e)
#pragma warning restore CA1031
        {
            call.Log.LogWarning(
                "volume {Volume} was not flattened: {Reason}",
                id,
                Failures.Describe(e) ?? e.ToString()
            );
        }
    }
}
