using Storage.Cluster;
using Storage.Contracts;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>A job ends with its submitter's rights, although its runner has rights of its own.</summary>
public sealed class WithdrawnSubmitterTests
{
    private readonly JobWorld _world = new();

    [Theory]
    [InlineData(null, "was withdrawn")]
    [InlineData("volumes r pool=fast namespace=acme", "has lost the right")]
    [InlineData("volumes rw pool=fast", null)]
    [InlineData("volumes rw pool=fast", "was withdrawn", true)]
    public void ARunningCopyEndsWhenItsSubmitterLosesTheRight(string? rights, string? reason, bool isAnother = false) =>
        _world.Run(async () =>
        {
            Caller acme = await _world.Volumes.AddTenantAsync("acme");
            await _world.CreateAsync("fast/acme/disk", 1);
            var data = new TaskCompletionSource();
            await using JobWorld.RunningGateway gateway = _world.Start(_world.Held(data.Task));
            var request = new CopyVolumeRequest { Volume = "fast/acme/disk", Target = "fast/acme/copy" };
            Job job = await gateway.Services.Jobs.StartAsync(gateway.Services.Copy, request, acme, default);
            await _world.UntilAsync(async () => (await _world.Volumes.SnapshotsAsync("fast/acme/disk")).Count > 0);

            ClusterSecurity before = _world.Volumes.Cluster.Monitor.Map.Security;
            ClusterSecurity after = rights is null
                ? before.Without("acme")
                : before.With(
                    new Entity("acme", Capabilities.Parse(rights), ["key"]) { Created = new Epoch(isAnother ? 9u : 0u) }
                );
            _world.Volumes.Cluster.Monitor.ChangeNow(increment => increment.Security = after.ChangesSince(before));

            await _world.PauseAsync(5 * JobWorld.Quick.Renewal);
            data.SetResult();
            job = await _world.EndOfAsync(job);
            Assert.Equal(reason is null ? JobStates.Succeeded : JobStates.Cancelled, job.State);
            Assert.Contains(reason ?? "", job.Error?.Message ?? "", StringComparison.Ordinal);
            Assert.Equal(reason is null, await _world.FindAsync("fast/acme/copy") is not null);
            Assert.Empty(await _world.Volumes.SnapshotsAsync("fast/acme/disk"));
        });
}
