using System.Buffers.Binary;
using System.Net;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Targets.Tests;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;
using Storage.Wire;
using Xunit;
using static Storage.Tests.Kit.Block.Numbers;

namespace Storage.Nbd.Tests;

/// <summary>What a guest has open stays as it is: gateways and commands on real OSDs in virtual time.</summary>
public sealed class VolumeOpenersTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private static readonly VolumeName s_disk = new("pool", "disk");
    private static readonly VolumeName s_snapshot = new("pool", "disk", "monday");
    private static readonly Initiator s_guest = Initiator.At(new IPEndPoint(IPAddress.Loopback, 40123), []);

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;
    private readonly Dictionary<string, Gateway> _listening = [];
    private ulong _clients = 100;

    public VolumeOpenersTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    [Fact]
    public void AVolumeThatAGuestHasOpenIsNotRemovedShrunkRolledBackOrRenamed() =>
        Run(async store =>
        {
            await store.CreateSnapshotAsync(s_snapshot);
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.Equal(1, await ReadAsync(guest.Volume, 0)); // it has not written: no lock is held
            Assert.Null(await store.GetLockAsync(s_disk));
            await RefusedAsync(() => store.ResizeAsync(s_disk, 4096, allowShrink: true).AsTask());
            await RefusedAsync(() => store.RollBackAsync(s_snapshot).AsTask());
            await RefusedAsync(() => store.RenameAsync(s_disk, s_disk with { Name = "other" }).AsTask());
            // Growth hurts nobody.
            Assert.Equal(8 * ObjectBytes, (await store.ResizeAsync(s_disk, 8 * ObjectBytes)).Size);
            await store.RemoveSnapshotAsync(s_snapshot); // nor does this
            await RefusedAsync(() => store.RemoveAsync(s_disk).AsTask());
            Assert.Equal(1, await ReadAsync(guest.Volume, 0));

            VolumeOpener opener = Assert.Single((await store.GetAsync(s_disk)).Openers.All);
            Assert.Equal(("nbd.0", 1, false), (opener.Gateway, opener.ClientCount, opener.Writes));
            guest.Dispose();
            TimeSpan began = _cluster.Loop.Now;
            await store.RemoveAsync(s_disk);
            Assert.InRange(_cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromSeconds(1));
        });

    [Fact]
    public void GuestsGoOnWhenTheirPoolIsRenamed() =>
        Run(async store =>
        {
            await store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("pool", "shop", null, null));
            await store.CreateAsync(VolumeName.Parse("pool/shop/disk"), ObjectBytes);
            Gateway gateway = NewGateway("nbd.0");
            using VolumeSession plain = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            using VolumeSession tenant = await gateway.Volumes.OpenAsync("pool/shop/disk", s_guest, default);
            _cluster.EditPool(pool => pool with { Name = "other" });
            await Task.Delay(TimeSpan.FromSeconds(1), _cluster.Loop.TimeProvider);
            await store.CreateSnapshotAsync(VolumeName.Parse("other/disk@now")); // all read their headers again
            foreach (VolumeSession guest in (VolumeSession[])[plain, tenant])
            {
                Assert.Equal(ResultCode.Ok, await WriteAsync(guest.Volume, 0, 7));
                Assert.Equal(7, await ReadAsync(guest.Volume, 0));
            }
        });

    [Fact]
    public void NewLimitsHoldAtOnceForAGuestThatRuns() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.InRange(await CountReadsAsync(), 1000, int.MaxValue);
            await store.Settings.ChangeLimitsAsync(s_disk, limits =>
                limits.With(LimitKind.ReadOperations, new RateLimit(50))
            );
            Assert.InRange(await CountReadsAsync(), 49, 53);
            await store.Settings.ChangeLimitsAsync(s_disk, _ => VolumeLimits.None);
            Assert.InRange(await CountReadsAsync(), 1000, int.MaxValue);
            Assert.Empty((await store.GetAsync(s_disk)).Limits.Packed);
            guest.Dispose();

            async Task<int> CountReadsAsync()
            {
                TimeSpan end = _cluster.Loop.Now + TimeSpan.FromSeconds(1);
                int count = 0;
                for (; _cluster.Loop.Now < end; count++)
                {
                    Assert.Equal(1, await ReadAsync(guest.Volume, 0));
                }

                return count;
            }
        });

    [Fact]
    public void WhatGuestsDoIsReportedWhileTheyDoIt() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            for (int i = 0; i < 30; i++)
            {
                guest.Count(VolumeOperation.Write, 4096, ResultCode.Ok, TimeSpan.FromMilliseconds(2));
                await Task.Delay(TimeSpan.FromMilliseconds(100), _cluster.Loop.TimeProvider);
            }

            VolumeActivity activity = Assert.Single(await store.Settings.ListActivityAsync("pool"));
            Assert.Equal(("nbd.0", "pool/disk"), (activity.Gateway, activity.Volume));
            Assert.InRange(activity.Counts.Writes / activity.Period.TotalSeconds, 9, 11);
            Assert.Equal(activity.Counts.Writes * 4096, activity.Counts.WriteBytes);
            await Task.Delay(TimeSpan.FromSeconds(3), _cluster.Loop.TimeProvider);
            Assert.Empty(await store.Settings.ListActivityAsync("pool"));

            // What a killed gateway leaves is cleared away by its next life.
            guest.Count(VolumeOperation.Read, 1, ResultCode.Ok, TimeSpan.Zero);
            await Task.Delay(TimeSpan.FromSeconds(2), _cluster.Loop.TimeProvider);
            guest.Count(VolumeOperation.Read, 1, ResultCode.Ok, TimeSpan.Zero);
            await Task.Delay(TimeSpan.FromSeconds(0.6), _cluster.Loop.TimeProvider);
            Kill(gateway);
            guest = await NewGateway("nbd.0").Volumes.OpenAsync("pool/disk", s_guest, default);
            guest.Count(VolumeOperation.Read, 1, ResultCode.Ok, TimeSpan.Zero);
            await Task.Delay(TimeSpan.FromSeconds(1.5), _cluster.Loop.TimeProvider);
            Assert.InRange((await store.Settings.ListActivityAsync("pool")).Count, 0, 1);
        });

    [Fact]
    public void ASnapshotIsRemovedIfItsReaderLeavesBeforeTheGatewaysSignOfLife() =>
        Run(async store =>
        {
            await store.CreateSnapshotAsync(s_snapshot);
            Gateway gateway = NewGateway("nbd.0");
            using VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            VolumeSession backup = await gateway.Volumes.OpenAsync("pool/disk@monday", s_guest, default);
            await LosingBeforeSecondLook(store, backup).RemoveSnapshotAsync(s_snapshot);
            Assert.Empty(await store.ListSnapshotsAsync(s_disk));
        });

    [Fact]
    public void AVolumeIsRemovedIfItsGuestLeavesBeforeTheGatewaysSignOfLife() =>
        Run(async store =>
        {
            await store.CreateAsync(s_disk with { Name = "other" }, ObjectBytes);
            Gateway gateway = NewGateway("nbd.0");
            using VolumeSession other = await gateway.Volumes.OpenAsync("pool/other", s_guest, default);
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            await LosingBeforeSecondLook(store, guest).RemoveAsync(s_disk);
            Assert.Equal("other", Assert.Single(await store.ListAsync("pool")).Name);
        });

    [Fact]
    public void ASnapshotThatIsReadIsNotRemoved() =>
        Run(async store =>
        {
            await store.CreateSnapshotAsync(s_snapshot);
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession backup = await gateway.Volumes.OpenAsync("pool/disk@monday", s_guest, default);
            await RefusedAsync(() => store.RemoveSnapshotAsync(s_snapshot).AsTask());
            await RefusedAsync(() => store.Trash.TrashAsync(s_disk, TimeSpan.FromDays(1), true).AsTask());
            Assert.Equal(1, await ReadAsync(backup.Volume, 0));
            await store.ResizeAsync(s_disk, ObjectBytes, allowShrink: true); // nobody has the volume itself open
            backup.Dispose();
            await store.RemoveSnapshotAsync(s_snapshot);
            Assert.Empty((await store.GetAsync(s_disk)).Openers.All);
        });

    [Fact]
    public void AGuestWhoseGatewayStartsAgainKeepsItsDisk() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            await Task.Delay(TimeSpan.FromSeconds(1), _cluster.Loop.TimeProvider);
            Kill(gateway);
            Task removal = store.RemoveAsync(s_disk).AsTask();
            await Task.Delay(TimeSpan.FromSeconds(6), _cluster.Loop.TimeProvider);
            Gateway next = NewGateway("nbd.0");
            VolumeSession guest = await next.Volumes.OpenAsync("pool/disk", s_guest, default);
            await RefusedAsync(() => removal);
            Assert.Equal(1, await ReadAsync(guest.Volume, 0));
            await Task.Delay(TimeSpan.FromSeconds(3), _cluster.Loop.TimeProvider);
            Assert.Single((await store.GetAsync(s_disk)).Openers.All); // the earlier life is forgotten
        });

    [Fact]
    public void AQuietGuestKeepsItsDiskThoughItsGatewayHasStartedAgain() =>
        Run(async store =>
        {
            await store.CreateSnapshotAsync(s_snapshot);
            Gateway gateway = NewGateway("nbd.0");
            await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            await gateway.Volumes.OpenAsync("pool/disk@monday", s_guest, default);
            Kill(gateway);
            gateway = NewGateway("nbd.0");
            await gateway.Volumes.ResumeAsync();
            await Task.Delay(TimeSpan.FromMinutes(2), _cluster.Loop.TimeProvider);
            await RefusedAsync(() => store.RollBackAsync(s_snapshot).AsTask());
            await RefusedAsync(() => store.RemoveSnapshotAsync(s_snapshot).AsTask());
            Assert.All((await store.GetAsync(s_disk)).Openers.All, opener =>
                Assert.Equal((1, 1), (opener.ClientCount, opener.AbsentCount))
            );

            // It uses its disk again, and is shut down in the end.
            (await gateway.Volumes.OpenAsync("pool/disk@monday", s_guest, default)).Dispose();
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            await Task.Delay(TimeSpan.FromSeconds(1), _cluster.Loop.TimeProvider);
            VolumeOpener opener = Assert.Single((await store.GetAsync(s_disk)).Openers.All);
            Assert.Equal((1, 0), (opener.ClientCount, opener.AbsentCount));
            guest.Dispose();
            await gateway.Volumes.WhenIdleAsync();
            await store.RemoveSnapshotAsync(s_snapshot);
            await store.RemoveAsync(s_disk);
        });

    [Fact]
    public void AGuestThatDoesNotComeBackIsForgottenOnRequestOrInTheEnd() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Kill(gateway);
            gateway = NewGateway("nbd.0");
            await gateway.Volumes.ResumeAsync();
            await Task.Delay(TimeSpan.FromSeconds(3), _cluster.Loop.TimeProvider);
            Assert.Equal(1, Assert.Single(await store.Openers.ForgetAbsentAsync(s_disk)).AbsentCount);
            await gateway.Volumes.WhenIdleAsync();
            Assert.Empty((await store.GetAsync(s_disk)).Openers.All);

            await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.Equal(0, Assert.Single(await store.Openers.ForgetAbsentAsync(s_disk)).AbsentCount);
            await RefusedAsync(() => store.RemoveAsync(s_disk).AsTask()); // who is connected stays
        });

    [Fact]
    public void AFailedAttemptToComeBackEndsNoWaiting() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession? guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            guest.WasCutOff = true;
            guest.Dispose();
            guest = null;
            for (int tries = 0; guest is null; tries++)
            {
                // It hangs up a little later each time.
                using var hungUp = new CancellationTokenSource();
                Task<VolumeSession> attempt = gateway.Volumes.OpenAsync("pool/disk", s_guest, hungUp.Token).AsTask();
                Task over = await Task.WhenAny(
                    attempt,
                    Task.Delay(TimeSpan.FromMicroseconds(50 * tries), _cluster.Loop.TimeProvider)
                );
                if (over == attempt)
                {
                    guest = await attempt;
                    break;
                }

                hungUp.Cancel();
                await Assert.ThrowsAnyAsync<OperationCanceledException>(() => attempt);
                await Task.Delay(TimeSpan.FromMilliseconds(20), _cluster.Loop.TimeProvider);
                Assert.Equal("nbd.0", Assert.Single((await store.GetAsync(s_disk)).Openers.All).Gateway);
            }

            guest.Dispose();
            await gateway.Volumes.WhenIdleAsync();
            await store.RemoveAsync(s_disk);
        });

    [Fact]
    public void AGuestThatWasCutOffFromItsGatewayIsWaitedFor() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            guest.WasCutOff = true;
            guest.Dispose();
            Task removal = store.RemoveAsync(s_disk).AsTask();
            await Task.Delay(TimeSpan.FromSeconds(5), _cluster.Loop.TimeProvider);
            guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            await RefusedAsync(() => removal);
            guest.WasCutOff = true;
            guest.Dispose();
            await store.RemoveAsync(s_disk); // this time it does not come back
        });

    [Fact]
    public void AVolumeThatIsClosedInGoodOrderIsFreeThoughItsGatewayStops() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            gateway.Volumes.Stop();
            guest.WasCutOff = true; // the server closes its connections
            guest.Dispose();
            await gateway.Volumes.WhenIdleAsync();
            gateway.Client.Dispose();
            Assert.Single((await store.GetAsync(s_disk)).Openers.All); // the guest will look for the next life
            TimeSpan began = _cluster.Loop.Now;
            await store.RemoveAsync(s_disk);
            Assert.InRange(_cluster.Loop.Now - began, TimeSpan.FromSeconds(15), TimeSpan.FromSeconds(20));
        });

    [Fact]
    public void WhoSeemedDeadReadsNoZeroesOfAVolumeThatWasRemoved() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            Volume guest = await OpenAsync(gateway);
            Volume unseen = await NewStore().OpenAsync(s_disk); // opened without a word, as tools do
            Assert.Equal((1, 1), (await ReadAsync(guest, 0), await ReadAsync(unseen, 0)));
            CutOff(gateway);
            await store.RemoveAsync(s_disk);
            Assert.Equal(ResultCode.IoError, await unseen.ReadAsync(0, new byte[8]));
            _cluster.Network.HealAll();
            Assert.Equal(ResultCode.IoError, await guest.ReadAsync(0, new byte[8]));
            Assert.Equal(ResultCode.IoError, await guest.WriteAsync(0, Volume.Zeroes.Slice(0, 512)));
            Assert.Equal(ResultCode.IoError, await guest.ListExtentsAsync(0, ObjectBytes, []));
        });

    [Fact]
    public void WhoSeemedDeadWritesNothingBeyondASmallerSize() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            Volume guest = await OpenAsync(gateway);
            Volume unseen = await NewStore().OpenAsync(s_disk, "a tool");
            CutOff(gateway);
            await store.ResizeAsync(s_disk, ObjectBytes, allowShrink: true);
            _cluster.Network.HealAll();
            Assert.Equal(ResultCode.IoError, await WriteAsync(guest, 2 * ObjectBytes, 5));
            Assert.Equal(ResultCode.Invalid, await WriteAsync(unseen, 2 * ObjectBytes, 5));
            Assert.Equal(ResultCode.Ok, await WriteAsync(unseen, 0, 6));
            await unseen.Lock!.ReleaseAsync();
            await store.ResizeAsync(s_disk, 4 * ObjectBytes);
            Volume grown = await store.OpenAsync(s_disk);
            Assert.Equal((6, 0), (await ReadAsync(grown, 0), await ReadAsync(grown, 2 * ObjectBytes)));

            // The guest's next connection finds a volume that is as good as new.
            VolumeSession again = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.Equal(6, await ReadAsync(again.Volume, 0));
            Assert.Equal(ResultCode.Ok, await WriteAsync(again.Volume, 0, 7));
        });

    [Fact]
    public void ClientsReconnectWhenACommandAsksForItAndSeeTheNewSize() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            int asked = 0;
            guest.ReconnectAsked += () =>
            {
                asked++;
                guest.WasCutOff = true;
                guest.Dispose();
            };
            await store.ResizeAsync(s_disk, 9 * ObjectBytes);
            Assert.Equal("nbd.0", Assert.Single(await store.Openers.ReconnectAsync(s_disk)).Gateway);
            Assert.Equal(1, asked);
            await Task.Delay(TimeSpan.FromMinutes(1), _cluster.Loop.TimeProvider);
            // A quiet guest comes back only when it uses its disk.
            await RefusedAsync(() => store.RemoveAsync(s_disk).AsTask());
            guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.Equal(9 * ObjectBytes, guest.Volume.Size);
            await Task.Delay(TimeSpan.FromSeconds(1), _cluster.Loop.TimeProvider);
            Assert.Equal(1, Assert.Single((await store.GetAsync(s_disk)).Openers.All).ClientCount);
            Kill(gateway);
            Assert.Empty(await store.Openers.ReconnectAsync(s_disk)); // whose gateway is dead comes back anyway
        });

    [Fact]
    public void GatewaysHandTheRightToWriteOverWithinMilliseconds() =>
        Run(async store =>
        {
            Volume[] disks = [await OpenAsync(NewGateway("nbd.0")), await OpenAsync(NewGateway("nbd.1"))];
            for (int i = 0; i < 6; i++)
            {
                // By turns, soon after each other and after a while.
                await Task.Delay(TimeSpan.FromSeconds(i % 3 * 5), _cluster.Loop.TimeProvider);
                TimeSpan began = _cluster.Loop.Now;
                Assert.Equal(ResultCode.Ok, await WriteAsync(disks[i % 2], 0, i));
                Assert.InRange(_cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromMilliseconds(100));
                Assert.Equal(i, await ReadAsync(disks[1 - (i % 2)], 0));
            }

            Assert.Empty(_cluster.Monitor.Map.Blocklist);
        });

    [Fact]
    public void AGatewayThatWasOnlySilentGoesOnWhenItComesBack() =>
        Run(async store =>
        {
            Gateway silent = NewGateway("nbd.0");
            Volume guest = await OpenAsync(silent);
            CutOff(silent);
            await OpenAsync(NewGateway("nbd.1"));
            VolumeInfo info = await store.GetAsync(s_disk);
            Assert.NotNull(await store.Openers.GetLastSeenAsync(info, info.Openers.All[0]));
            await Task.Delay(TimeSpan.FromSeconds(20), _cluster.Loop.TimeProvider);
            _cluster.Network.HealAll();
            Assert.Equal(1, await ReadAsync(guest, 0));
            Assert.Equal(
                ["nbd.0", "nbd.1"],
                (await store.GetAsync(s_disk)).Openers.All.Select(opener => opener.Gateway)
            );
        });

    [Fact]
    public void AKilledGatewayKeepsNobodyFromWriting() =>
        Run(async store =>
        {
            Gateway killed = NewGateway("nbd.0");
            Volume earlier = await OpenAsync(killed);
            Volume disk = await OpenAsync(NewGateway("nbd.1"));
            Assert.Equal(ResultCode.Ok, await WriteAsync(earlier, 0, 1));
            Kill(killed);
            TimeSpan began = _cluster.Loop.Now;
            Assert.Equal(ResultCode.Ok, await WriteAsync(disk, 0, 2));
            Assert.InRange(_cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromSeconds(2));
            Assert.Contains(earlier.Lock!.Owner, _cluster.Monitor.Map.Blocklist.Keys);
        });

    [Fact]
    public void AGatewayThatStartsAgainGivesUpWhatItsEarlierLifeLeft() =>
        Run(async store =>
        {
            Gateway killed = NewGateway("nbd.0");
            Assert.Equal(ResultCode.Ok, await WriteAsync(await OpenAsync(killed), 0, 1));
            Kill(killed);
            await OpenAsync(NewGateway("nbd.0")); // and does not write
            Volume disk = await OpenAsync(NewGateway("nbd.1"));
            await Task.Delay(TimeSpan.FromSeconds(1.5), _cluster.Loop.TimeProvider); // until it has shown life
            TimeSpan began = _cluster.Loop.Now;
            Assert.Equal(ResultCode.Ok, await WriteAsync(disk, 0, 2));
            Assert.InRange(_cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromSeconds(1));
        });

    [Fact]
    public void AGatewayThatOnlyLooksDeadKeepsItsLock() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            Volume disk = await OpenAsync(gateway);
            Volume other = await OpenAsync(NewGateway("nbd.1"));
            Assert.Equal(ResultCode.Ok, await WriteAsync(disk, 0, 1));
            _listening.Remove("nbd.0"); // a firewall refuses connections in its name
            Assert.Equal(ResultCode.Ok, await WriteAsync(other, 0, 2));
            Assert.Equal(ResultCode.Ok, await WriteAsync(disk, 0, 3));
            Assert.Empty(_cluster.Monitor.Map.Blocklist);
        });

    [Fact]
    public void ACommandThatChangesAVolumeKeepsGatewaysOutAndADeadOneDoesNot() =>
        Run(async store =>
        {
            Gateway gateway = NewGateway("nbd.0");
            ObjectClient dying = _cluster.NewClient(++_clients);
            var command = new VolumeStore(dying, _cluster.Loop.TimeProvider, _random, new DyingAuthority(dying));
            await Assert.ThrowsAnyAsync<Exception>(() =>
                command.ResizeAsync(s_disk, ObjectBytes, allowShrink: true).AsTask()
            );
            TimeSpan began = _cluster.Loop.Now;
            VolumeSession guest = await gateway.Volumes.OpenAsync("pool/disk", s_guest, default);
            Assert.InRange(_cluster.Loop.Now - began, TimeSpan.FromSeconds(14), TimeSpan.FromSeconds(20));
            Assert.Equal(1, await ReadAsync(guest.Volume, 0));
            Assert.Equal(4 * ObjectBytes, guest.Volume.Size);
        });

    [Fact]
    public void AnOpenerOfTheOlderReleaseMayServeAnybody()
    {
        VolumeOpener opener = new("nbd.0", 1, 2, 0, 4, true, 1, ["10.0.0.1:5"])
        {
            LockOwner = 7,
            ClientNames =
            [
                ["a"],
            ],
            HasUnlistedNames = false,
        };
        byte[] packed = VolumeOpeners.None.With(opener).Packed;
        Assert.Equal(
            [
                ["a"],
            ],
            VolumeOpeners.Decode(s_disk, packed).All[0].Initiators
        );

        var writer = new WireWriter();
        writer.WriteByte(1);
        writer.WriteInt32(1);
        writer.WriteBytes(new WireReader(packed.AsSpan(5)).ReadBytes()[..^18]);
        VolumeOpener older = Assert.Single(VolumeOpeners.Decode(s_disk, writer.ToArray()).All);
        Assert.Equal(0UL, older.LockOwner);
        Assert.Contains(older.Initiators, names => names.Count == 0);
    }

    [Fact]
    public void WhatALaterBuildSaysOfAnOpenerIsKept()
    {
        VolumeOpener opener = new("nbd.0", 1, 2, 3, 4, true, 2, ["10.0.0.1:5", "10.0.0.2:6"]);
        VolumeOpeners one = VolumeOpeners.None.With(opener);
        VolumeOpener read = Assert.Single(VolumeOpeners.Decode(s_disk, one.Packed).All);
        Assert.Equal(
            (opener with { Clients = [], ClientNames = [] }, "clients 10.0.0.1:5, 10.0.0.2:6 through gateway nbd.0"),
            (read with { Clients = [], ClientNames = [] }, read.Describe())
        );

        var record = new WireReader(one.Packed.AsSpan(5));
        byte[] longer = [.. record.ReadBytes(), 42];
        var writer = new WireWriter();
        writer.WriteByte(1);
        writer.WriteInt32(1);
        writer.WriteBytes(longer);
        VolumeOpeners later = VolumeOpeners.Decode(s_disk, writer.ToArray()).With(opener with { Session = 9 });
        Assert.Equal(2, later.All.Count);
        Assert.True(later.Packed.AsSpan().IndexOf(longer) > 0);
        Assert.Equal(
            one.Packed,
            VolumeOpeners
                .None.With(opener with { Session = 9 })
                .With(opener)
                .Without(known => known.Session == 9)
                .Packed
        );
        Assert.Throws<MalformedDataException>(() => VolumeOpeners.Decode(s_disk, [.. one.Packed, 0]));
        Assert.Throws<MalformedDataException>(() => VolumeOpeners.Decode(s_disk, [9, .. one.Packed.AsSpan(1)]));
    }

    private static async ValueTask<Volume> OpenAsync(Gateway gateway)
    {
        IVolume volume = (await gateway.Volumes.OpenAsync("pool/disk", s_guest, default)).Volume;
        while (volume is VolumeLayer layer)
        {
            volume = layer.Below;
        }

        return (Volume)volume;
    }

    private static async Task RefusedAsync(Func<Task> command)
    {
        VolumeException refused = await Assert.ThrowsAsync<VolumeException>(command);
        Assert.Equal(VolumeProblem.InUse, refused.Problem);
        Assert.Contains("127.0.0.1:40123", refused.Message, StringComparison.Ordinal);
        Assert.Contains("nbd.0", refused.Message, StringComparison.Ordinal);
    }

    private void CutOff(Gateway gateway) =>
        _cluster.Network.Partition([$"client{gateway.Client.ClientId}"], ["mon", "host0", "host1", "host2"]);

    private VolumeStore NewStore() =>
        new(_cluster.NewClient(++_clients), _cluster.Loop.TimeProvider, _random, _authority);

    // A store whose command has read the header already when the session ends, and then finds the gateway alive.
    private VolumeStore LosingBeforeSecondLook(VolumeStore store, VolumeSession leaving)
    {
        int looks = 0;
        IObjectClient slow = new Freezer(store.Time).Wrap(store.Client, async (name, _) =>
        {
            if (name.StartsWith("volume_gateway.", StringComparison.Ordinal) && ++looks == 2)
            {
                leaving.Dispose();
                await Task.Delay(2 * store.LockTimes.Beat, store.Time);
            }
        });
        return new VolumeStore(slow, store.Time, _random, _authority);
    }

    private Gateway NewGateway(string name)
    {
        ObjectClient client = _cluster.NewClient(++_clients);
        var store = new VolumeStore(client, _cluster.Loop.TimeProvider, _random, _authority)
        {
            CallGateway = CallAsync,
        };
        return _listening[name] = new Gateway(client, new GatewayCore(store, new(name) { Address = name }));
    }

    private async ValueTask<bool> CallAsync(string address, VolumeName volume, CancellationToken cancellation)
    {
        if (!_listening.TryGetValue(address, out Gateway? gateway))
        {
            return false;
        }

        await gateway.Volumes.InspectAsync(volume.ToString(), s_guest, cancellation);
        return true;
    }

    private void Kill(Gateway gateway)
    {
        gateway.Client.Dispose();
        _listening.Remove(_listening.First(item => item.Value == gateway).Key);
    }

    private void Run(Func<VolumeStore, Task> test) =>
        Assert.True(
            _cluster.Loop.Run(
                async () =>
                {
                    VolumeStore store = NewStore();
                    await store.CreateAsync(s_disk, 4 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
                    Volume volume = await store.OpenAsync(s_disk);
                    Assert.Equal(ResultCode.Ok, await WriteAsync(volume, 0, 1));
                    Assert.Equal(ResultCode.Ok, await WriteAsync(volume, 2 * ObjectBytes, 2));
                    await test(store);
                    return true;
                },
                TimeSpan.FromMinutes(5)
            )
        );

    private sealed record Gateway(ObjectClient Client, GatewayCore Volumes);

    /// <summary>The command's process ends when it turns to the monitors.</summary>
    private sealed class DyingAuthority(ObjectClient client) : IVolumeAuthority
    {
        public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) => throw Die();

        public ValueTask<Storage.Cluster.Epoch> PublishAsync(long pool, CancellationToken cancellation) => throw Die();

        public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) => throw Die();

        public ValueTask<Storage.Cluster.Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation) =>
            throw Die();

        private ObjectDisposedException Die()
        {
            client.Dispose();
            return new ObjectDisposedException("the process");
        }
    }
}
