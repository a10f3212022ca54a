using Storage.Block;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>The watch of a reader whom a volume's header does not list yet.</summary>
public sealed class CommandWatchTests
{
    private readonly VolumeWorld _world = new();

    [Fact]
    public void AReadIsVerifiedThoughTheWatchEndsMeanwhile() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            Task gate = Task.CompletedTask;
            VolumeStore store = _world.NewStore(before: (_, _) => gate);
            CommandWatch watch = (await CommandWatch.TryBeginAsync(store, await store.OpenAsync(Name("disk"))))!;

            var held = new TaskCompletionSource();
            gate = held.Task;
            Task<bool> verifying = watch.VerifyAsync().AsTask();
            gate = Task.CompletedTask;
            await watch.EndAsync();
            Assert.False(verifying.IsCompleted);
            held.SetResult();

            Assert.True(await verifying);
        });
}
