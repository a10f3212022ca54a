using Storage.Nfs;
using Storage.Simulation.Shares;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

/// <summary>What clients keep, and what they must not get, when a share changes hands.</summary>
public sealed class FailoverTests
{
    private readonly ShareWorld _world = new();

    [Fact]
    public void ASilentOwnerIsReplacedWithinSevenSecondsAndALockIsKept() =>
        _world.Run(async () =>
        {
            (Nfs4Mount holder, Nfs4Mount other) = (_world.Mount("holder"), _world.Mount("other"));
            (MountedFile locked, MountedFile wanted) = (
                await holder.OpenAsync(null, "f"),
                await other.OpenAsync(null, "f")
            );
            Assert.True(await holder.TryLockAsync(locked));

            _world.FailOver();
            long began = _world.Time.GetTimestamp();
            await holder.WriteAsync(locked, 0, Pattern(5000));

            Assert.InRange(_world.Time.GetElapsedTime(began).TotalSeconds, 5, 7);
            Assert.Equal("gateway 1", _world.Gateway.RelayedTo);
            Assert.False(await other.TryLockAsync(wanted));
            await _world.WaitAsync(TimeSpan.FromSeconds(5));
            Assert.DoesNotContain(_world.Gateway.VolumeWarnings, text =>
                text.Contains("gets damaged", StringComparison.Ordinal)
            );
            await holder.UnlockAsync(locked);
            Assert.True(await other.TryLockAsync(wanted));
            Assert.Equal(Pattern(5000), await ReadAllAsync(other, wanted));
        });

    [Fact]
    public void AGatewayThatIsBackAfterACrashRelaysNoClientToItself() =>
        _world.Run(async () =>
        {
            await WriteAllAsync(_world.Mount("client"), "f", Pattern(5000));
            _world.Gateway.IsCutOff = true;
            var again = new TestGateway(_world, 1);

            Assert.NotNull(await again.ConnectAsync());
            Assert.Null(again.RelayedTo);
        });

    [Fact]
    public void AnOwnerThatLivesKeepsTheShareFromAGatewayThatHasAClient() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            await mount.RenewAsync();
            var second = new TestGateway(_world, 2);
            Task served = second.ConnectAsync();

            await _world.WaitAsync(2 * Lease, mount);
            Assert.False(served.IsCompleted);
            Assert.Equal("gateway 1", second.RelayedTo);

            await _world.Gateway.StopAsync();
            long stopped = _world.Time.GetTimestamp();
            await served;
            Assert.InRange(_world.Time.GetElapsedTime(stopped).TotalSeconds, 0, 1);
        });

    [Fact]
    public void AnOwnerEndsRelayedConnectionsWhenAnotherGatewayOfTheShareFallsSilent() =>
        _world.Run(async () =>
        {
            _world.Gateway.IsRelayed = true;
            Task connection = _world.Gateway.ConnectAsync();
            await connection;
            var relay = new TestGateway(_world, 2);
            _ = relay.ConnectAsync();
            await _world.WaitAsync(TimeSpan.FromSeconds(20));
            Assert.Same(connection, _world.Gateway.ConnectAsync());

            relay.IsCutOff = true;
            await _world.WaitAsync(TimeSpan.FromSeconds(8));

            Assert.NotSame(connection, _world.Gateway.ConnectAsync());
        });

    [Fact]
    public void AnOwnerThatIsCutOffAnswersNothingFromMemoryAndEndsItsConnectionsWhenItIsBack() =>
        _world.Run(async () =>
        {
            await _world.Mount("client").RenewAsync();
            TestGateway old = _world.FailOver();
            await _world.Mount("client").RenewAsync();
            using var ping = new XdrWriter();

            Task<byte[]?> reply = old.TryCallAsync(
                Nfs4Request.WriteHeader(ping, 1, 100_003, 4, 0, 0).ToArray(),
                Trusted
            );
            await _world.WaitAsync(TimeSpan.FromSeconds(5));
            Assert.False(reply.IsCompleted);
            old.IsCutOff = false;

            Assert.Null(await reply);
            Assert.Empty(old.Warnings);
        });

    [Fact]
    public void AMissingHolderOfLocksHoldsUpOnlyLocksAndOnlyUntilGraceEnds() =>
        _world.Run(async () =>
        {
            (Nfs4Mount missing, Nfs4Mount other) = (_world.Mount("missing"), _world.Mount("other"));
            MountedFile locked = await missing.OpenAsync(null, "f");
            Assert.True(await missing.TryLockAsync(locked));
            _world.FailOver();
            await other.RenewAsync();
            long began = _world.Time.GetTimestamp();

            MountedFile wanted = await other.OpenAsync(null, "f");
            await other.WriteAsync(wanted, 0, Pattern(10));
            Assert.InRange(_world.Time.GetElapsedTime(began).TotalSeconds, 0, 1);
            Assert.True(await other.TryLockAsync(wanted));
            Assert.InRange(_world.Time.GetElapsedTime(began).TotalSeconds, 44, 47);

            // The next server must know too that the lock was given away.
            await other.CloseAsync(wanted);
            _world.FailOver();
            Assert.Equal(NfsStatus.BadStateId, await RefusalAsync(() => missing.WriteAsync(locked, 0, Pattern(10))));
        });

    [Fact]
    public void AClientWhoseLeaseRanOutReclaimsNothingFromTheNextServer() =>
        _world.Run(async () =>
        {
            (Nfs4Mount silent, Nfs4Mount other) = (_world.Mount("silent"), _world.Mount("other"));
            (MountedFile locked, MountedFile wanted) = (
                await silent.OpenAsync(null, "f"),
                await other.OpenAsync(null, "f")
            );
            Assert.True(await silent.TryLockAsync(locked));
            await _world.WaitAsync(Lease - TimeSpan.FromSeconds(8), other);
            Assert.False(await other.TryLockAsync(wanted));
            await _world.WaitAsync(TimeSpan.FromSeconds(8), other);
            Assert.True(await other.TryLockAsync(wanted));
            await other.UnlockAsync(wanted);

            _world.FailOver();

            Assert.Equal(NfsStatus.BadStateId, await RefusalAsync(() => silent.WriteAsync(locked, 0, Pattern(10))));
        });

    [Fact]
    public void LeasesDoNotRunWhileTheClusterStandsStill() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "f");
            Assert.True(await mount.TryLockAsync(file));

            _world.Gateway.IsCutOff = true;
            await _world.WaitAsync(3 * Lease);
            _world.Gateway.IsCutOff = false;
            await _world.WaitAsync(TimeSpan.FromSeconds(5));

            await mount.WriteAsync(file, 0, Pattern(10));
        });

    [Fact]
    public void GraceDoesNotRunWhileAReclaimWaitsForAPage() =>
        _world.Run(async () =>
        {
            // The file's record comes to lie on a page that a mount does not read.
            Nfs4Mount mount = _world.Mount("client");
            for (int i = 0; i < 100; i++)
            {
                await mount.MakeDirectoryAsync(null, $"{i}".PadRight(200, '_'));
            }

            MountedFile file = await mount.OpenAsync(null, "f");
            Assert.True(await mount.TryLockAsync(file));
            await _world.Gateway.StopAsync();
            _world.FailOver();
            await _world.Gateway.ConnectAsync();

            _world.Gateway.DataDelay = _world.WaitAsync(4 * Lease);
            await mount.RenewAsync();

            Assert.True(_world.Gateway.DataDelay.IsCompleted);
            Assert.False(file.IsLost);
            await mount.WriteAsync(file, 0, Pattern(10));
        });

    [Fact]
    public void AMissingClientThatDeniedOthersHoldsUpOpensUntilItIsBack() =>
        _world.Run(async () =>
        {
            (Nfs4Mount denying, Nfs4Mount other) = (_world.Mount("denying"), _world.Mount("other"));
            await denying.OpenAsync(null, "f", denies: 2);
            _world.FailOver();
            await other.RenewAsync();

            Task<NfsStatus> refused = RefusalAsync(() => other.OpenAsync(null, "f"));
            await _world.WaitAsync(TimeSpan.FromSeconds(20));
            Assert.False(refused.IsCompleted);
            await denying.RenewAsync();

            Assert.Equal(NfsStatus.ShareDenied, await refused);
        });

    [Fact]
    public void AClientWritesOnWhileACommandDiscardsAllUnusedSpace() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("writer");
            MountedFile file = await mount.OpenAsync(null, "open");
            await mount.WriteAsync(file, 0, Pattern(100_000));
            Task repair = new Volumes.ShareInterruption(_world.Store).RunAsync(
                await _world.Store.GetAsync(Name),
                volume => Files.UnusedSpace.RepairAsync(new(volume), _world.Time, [(0, volume.Size)]),
                default
            );
            int written = 0;
            for (; !repair.IsCompleted; written++)
            {
                await WriteAllAsync(mount, $"{written}", Pattern(10_000, written));
                await _world.WaitAsync(TimeSpan.FromMilliseconds(50));
            }

            await repair;
            Assert.Equal(Pattern(100_000), await ReadAllAsync(mount, file));
            for (int i = 0; i < written; i++)
            {
                Assert.Equal(Pattern(10_000, i), await ReadAllAsync(mount, null, $"{i}"));
            }

            await _world.CheckAsync();
            Assert.Empty(_world.Gateway.Warnings);
        });

    [Fact]
    public void AFileThatIsRemovedWhileOpenOutlivesAFailoverAndGoesWithItsClose() =>
        _world.Run(async () =>
        {
            (Nfs4Mount reader, Nfs4Mount remover) = (_world.Mount("reader"), _world.Mount("remover"));
            await WriteAllAsync(remover, "before", Pattern(100_000));
            await WriteAllAsync(remover, "during", Pattern(100, 2));
            (MountedFile before, MountedFile during) = (
                await reader.OpenAsync(null, "before"),
                await reader.OpenAsync(null, "during")
            );
            await remover.RemoveAsync(null, "before");
            _world.FailOver();
            await remover.RemoveAsync(null, "during");
            await _world.WaitAsync(TimeSpan.FromSeconds(5));

            Assert.Equal(Pattern(100_000), await ReadAllAsync(reader, before));
            Assert.Equal(Pattern(100, 2), await ReadAllAsync(reader, during));
            await reader.CloseAsync(before);
            await reader.CloseAsync(during);
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            Assert.Equal(1, (await _world.CheckAsync()).Files);
        });

    [Fact]
    public void AClientThatHasRestartedFreesItsLocksAtOnceButAnotherMachineWithItsNameDoesNot() =>
        _world.Run(async () =>
        {
            Nfs4Mount first = _world.Mount("name");
            Assert.True(await first.TryLockAsync(await first.OpenAsync(null, "f")));

            Nfs4Mount twin = _world.Mount("name", Trusted with { Host = "elsewhere" }, verifier: 2);
            Assert.Equal(NfsStatus.ClientIdInUse, await RefusalAsync(twin.RenewAsync));
            Nfs4Mount restarted = _world.Mount("name", verifier: 3);
            Assert.True(await restarted.TryLockAsync(await restarted.OpenAsync(null, "f")));
        });

    [Fact]
    public void AnotherMachineWithAHoldersNameDoesNotEndItsGrace() =>
        _world.Run(async () =>
        {
            Nfs4Mount holder = _world.Mount("name");
            MountedFile locked = await holder.OpenAsync(null, "f");
            Assert.True(await holder.TryLockAsync(locked));
            _world.FailOver();

            Task<NfsStatus> twin = RefusalAsync(
                _world.Mount("name", Trusted with { Host = "elsewhere" }, verifier: 2).RenewAsync
            );
            await _world.WaitAsync(TimeSpan.FromSeconds(20));
            await holder.WriteAsync(locked, 0, Pattern(10));

            Assert.Equal(NfsStatus.ClientIdInUse, await twin);
            await holder.UnlockAsync(locked);
        });

    [Fact]
    public void AReclaimOpensNothingThatItsUserMayNotOpen() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "private");
            using Nfs4Reply hidden = await mount.Connection.RunAsync(request =>
                default(StateId)
                    .Write(request.Put(file.Handle).Add(Nfs4Operation.SetAttributes))
                    .Write(2)
                    .Write(0)
                    .Write(2)
                    .Write(4)
                    .Write(0b110_000_000)
            );
            mount.Connection.User = 1000;
            _world.FailOver();

            Assert.Equal(NfsStatus.BadStateId, await RefusalAsync(() => mount.WriteAsync(file, 0, Pattern(10))));
        });

    [Fact]
    public void GraceFollowsTheLeaseThatTheClientsWereTold() =>
        _world.Run(async () =>
        {
            Nfs4Mount holder = _world.Mount("holder");
            MountedFile locked = await holder.OpenAsync(null, "f");
            Assert.True(await holder.TryLockAsync(locked));
            _world.NextLease = TimeSpan.FromSeconds(5);
            _world.FailOver();

            await _world.WaitAsync(Lease, _world.Mount("other"));

            await holder.UnlockAsync(locked);
        });

    [Fact]
    public void AConnectionThatComesWhileAnIdleShareIsClosedWaitsForItsNextServer() =>
        _world.Run(async () =>
        {
            ShareTenure idle = (await _world.Gateway.ConnectAsync())!;
            var checkpoint = new TaskCompletionSource();
            _world.Gateway.DataDelay = checkpoint.Task;
            _world.Gateway.Close();
            await _world.WaitAsync(TimeSpan.FromSeconds(4));
            Assert.True(idle.IsEnding && _world.Gateway.IsOpen);

            Task<ShareTenure?> next = _world.Gateway.ConnectAsync();
            checkpoint.SetResult();

            Assert.False((await next)!.IsEnding);
        });

    [Fact]
    public void AShareWithoutClientsIsClosedOnceTheirLeasesHaveEnded() =>
        _world.Run(async () =>
        {
            await WriteAllAsync(_world.Mount("client"), "f", Pattern(10));
            _world.Gateway.Close();

            await _world.WaitAsync(Lease - TimeSpan.FromSeconds(1));
            Assert.True(_world.Gateway.IsOpen);
            await _world.WaitAsync(TimeSpan.FromSeconds(5));

            Assert.False(_world.Gateway.IsOpen);
            Assert.Null(await _world.Store.GetLockAsync(Name));
            Assert.Empty((await _world.Store.GetAsync(Name)).Openers.All);
        });
}
