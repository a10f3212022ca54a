using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Luks;
using Storage.Tests.Kit.Block;

namespace Storage.Services.Tests;

/// <summary>Services on the real OSDs of a <see cref="VolumeWorld"/>, in virtual time.</summary>
internal static class ServiceWorld
{
    /// <summary>A key slot that opens at once.</summary>
    public static readonly LuksKeyCost CheapKey = LuksKeyCost.Read(
        JsonNode.Parse("""{"type":"pbkdf2","hash":"sha256","iterations":1,"salt":"c2FsdA=="}""")!
    );

    /// <summary>The services of a process of its own, which is killed after some steps.</summary>
    public static ClusterServices NewServices(this VolumeWorld world, int steps = int.MaxValue) =>
        On(world.NewStore(steps));

    /// <summary>Runs a call whose caller hangs up when one of its operations is on its way to the OSD.</summary>
    /// <returns>Whether the call has ended before that operation.</returns>
    public static async Task<bool> EndsBeforeHangUpAsync(
        this VolumeWorld world,
        int step,
        Func<ClusterServices, CancellationToken, Task> call
    )
    {
        using var left = new CancellationTokenSource();
        Task hangUp = Task.CompletedTask;
        VolumeStore store = world.NewStore(
            before: (_, _) =>
            {
                hangUp = step-- == 0 ? HangUpAsync() : hangUp;
                return Task.CompletedTask;
            }
        );
        try
        {
            await call(On(store), left.Token);
        }
        catch (OperationCanceledException) when (left.IsCancellationRequested)
        {
            // What was sent arrives all the same.
            await Task.Delay(TimeSpan.FromSeconds(0.1), store.Time, CancellationToken.None);
        }

        await hangUp;
        return step >= 0;

        async Task HangUpAsync()
        {
            await Task.Yield();
            left.Cancel();
        }
    }

    /// <summary>The services of the process that has a store.</summary>
    public static ClusterServices On(VolumeStore store) =>
        new(
            new ServiceContext
            {
                Store = store,
                SharedClient = store.Client,
                Cpu = Gateway.CpuWorker.Inline,
                Passphrases = new(Gateway.CpuWorker.Inline, CheapKey),
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = $"process {store.Client.ClientId}",
            }
        );
}
