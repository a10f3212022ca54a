using Storage.Nfs;
using Storage.Simulation.Shares;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

/// <summary>What clients get when a gateway is short of memory.</summary>
public sealed class StateMemoryTests
{
    private const int Most = 1 << 20;
    private const int Assured = 320 << 10;

    private readonly ShareWorld _world = new(memory: new StateMemory(Most, Assured));

    [Fact]
    public void OneShareTakesHalfOfTheMemoryAndGivesItBack() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            List<MountedFile> open = await OpenUntilRefusedAsync(mount);
            Assert.InRange(_world.Memory.Bytes, Most / 2, Most * 3 / 4);

            await Task.WhenAll(open[..48].Select(mount.CloseAsync));
            await Task.WhenAll(open[48..96].Select(mount.CloseAsync));
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            await mount.OpenAsync(null, "another");

            await _world.Gateway.StopAsync();
            Assert.Equal(0, _world.Memory.Bytes);
        });

    [Fact]
    public void AShareGetsJustItsAssuredPartWhenOthersHaveTakenAll() =>
        _world.Run(async () =>
        {
            _world.Memory.Add(Most);
            await _world.Store.CreateSnapshotAsync(Name with { Snapshot = "s" });
            Nfs4Mount mount = _world.Mount("client");

            await OpenUntilRefusedAsync(mount);

            Assert.InRange(_world.Memory.Bytes - Most, Assured, Assured * 5 / 4);
            byte[] snapshots = await mount.LookUpAsync(null, ".snapshots");
            Assert.Equal(NfsStatus.Io, await RefusalAsync(() => mount.LookUpAsync(snapshots, "s")));
        });

    [Fact]
    public void AClientReclaimsAllAtAGatewayThatGivesNothingNew() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile locked = await mount.OpenAsync(null, "locked");
            Assert.True(await mount.TryLockAsync(locked));
            List<MountedFile> open = await OpenUntilRefusedAsync(mount);
            await _world.Gateway.StopAsync();
            _world.Memory.Add(Most * 3 / 4);

            await mount.WriteAsync(locked, 0, Pattern(10));
            await _world.WaitAsync(TimeSpan.FromSeconds(1));

            Assert.DoesNotContain(open.Append(locked), file => file.IsLost);
            Assert.Equal(NfsStatus.NoSpace, await RefusalAsync(() => mount.OpenAsync(null, "another")));
        });

    [Fact]
    public void SnapshotsGiveWayToEachOther() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            byte[] snapshots = await mount.LookUpAsync(null, ".snapshots");
            for (int i = 0; i < 8; i++)
            {
                await WriteAllAsync(mount, "f", Pattern(100, i));
                await _world.Store.CreateSnapshotAsync(Name with { Snapshot = $"s{i}" });
            }

            await _world.WaitAsync(TimeSpan.FromSeconds(2));
            long before = _world.Memory.Bytes;
            _world.Memory.Add(Most);
            for (int i = 0; i < 8; i++)
            {
                Assert.Equal(
                    Pattern(100, i),
                    await ReadAllAsync(mount, await mount.LookUpAsync(snapshots, $"s{i}"), "f")
                );
            }

            await _world.WaitAsync(TimeSpan.FromSeconds(0.5));
            Assert.Equal(2 * Files.TreePage.Bytes, _world.Memory.Bytes - Most - before);
        });

    [Fact]
    public void ALeaseDoesNotRunWhileAConnectionWaitsForMemory() =>
        _world.Run(async () =>
        {
            (Nfs4Mount holder, Nfs4Mount other) = (_world.Mount("holder"), _world.Mount("other"));
            Assert.True(await holder.TryLockAsync(await holder.OpenAsync(null, "f")));
            MountedFile wanted = await other.OpenAsync(null, "f");
            ShareTenure tenure = (await _world.Gateway.ConnectAsync())!;

            tenure.StarvedConnections++;
            await _world.WaitAsync(2 * Lease, other);
            Assert.False(await other.TryLockAsync(wanted));

            tenure.StarvedConnections--;
            await _world.WaitAsync(2 * Lease, other);
            Assert.True(await other.TryLockAsync(wanted));
        });

    private async Task<List<MountedFile>> OpenUntilRefusedAsync(Nfs4Mount mount)
    {
        var open = new List<MountedFile>();
        Assert.Equal(
            NfsStatus.NoSpace,
            await RefusalAsync(async () =>
            {
                while (open.Count < 5000)
                {
                    open.Add(await mount.OpenAsync(null, $"{open.Count}"));
                    await _world.WaitAsync(TimeSpan.FromMilliseconds(5));
                }
            })
        );
        return open;
    }
}
