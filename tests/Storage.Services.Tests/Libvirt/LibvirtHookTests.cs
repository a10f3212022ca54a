using Storage.Block;
using Storage.Coding;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Nodes.Libvirt;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Nodes.Tests.FakeHypervisor;

namespace Storage.Nodes.Tests;

public sealed class LibvirtHookTests : IDisposable
{
    private const string Disk = "pool/disk";

    private static readonly VolumeName s_disk = VolumeName.Parse(Disk);
    private static readonly LibvirtGuest s_db = Guest("db", NbdXml(Disk));
    private static readonly LibvirtGuest s_rival = Guest("rival", NbdXml(Disk));

    private readonly string _folder = Directory.CreateTempSubdirectory("libvirt-").FullName;
    private readonly VolumeWorld _world = new();

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void ASecondStartIsRefusedOnEveryHostAndLeavesTheFirstGuestAlone() =>
        Run(
            async (a, b) =>
            {
                VolumeSession disk = (await a.StartAsync(s_db))[0];
                await RefusedAsync("in use by the guest db on this host", () => a.StartAsync(s_rival));
                await RefusedAsync("attached to a. Stop the guest there", () => b.StartAsync(s_db));
                Assert.Equal("a", await NodesAsync());
                Assert.Equal(ResultCode.Ok, await WriteAsync(disk));

                Assert.True(await a.StopAsync(s_db));
                Assert.Equal("", await NodesAsync());
                await b.StartAsync(s_rival);
            }
        );

    [Fact]
    public void AGuestWhoseQemuHasNotStartedYetHasItsVolumeUntilItsLibvirtDies() =>
        Run(
            async (a, _) =>
            {
                await a.PrepareAsync(s_db);
                await RefusedAsync("in use by the guest db", () => a.StartAsync(s_rival));
                await a.Hook.CatchUpAsync(default);
                Assert.Equal("a", await NodesAsync());

                a.CutPower();
                await a.StartAsync(s_rival);
            }
        );

    [Fact]
    public void AStartThatIsRefusedForOneDiskLeavesNoOtherAttached() =>
        Run(
            async (a, b) =>
            {
                await _world.CreateAsync("first", 1);
                await b.StartAsync(s_rival);
                await RefusedAsync("attached to b", () =>
                    a.StartAsync(Guest("db", NbdXml("pool/first") + NbdXml(Disk, "vdb")))
                );
                await RefusedAsync("are both", () =>
                    a.StartAsync(Guest("db", NbdXml("pool/first") + NbdXml("pool/first", "vdb")))
                );
                Assert.Equal("", await NodesAsync("first"));
                Assert.Empty(new HookRecords(a.Setup.Folder).Holds());
            }
        );

    [Fact]
    public void AClientThatLibvirtDoesNotKnowKeepsTheGuestOutAndItsOwnAttachment() =>
        Run(
            async (a, _) =>
            {
                using VolumeSession other = await a.Gateway.OpenAsync(Disk, new Initiator("a:7", ["a"]), default);
                await RefusedAsync("open for client a:7", () => a.StartAsync(s_db));
                Assert.Equal("", await NodesAsync());

                await _world.Store.Attacher.AttachAsync(s_disk, "a");
                await RefusedAsync("open for client a:7", () => a.StartAsync(s_db));
                Assert.Equal("a", await NodesAsync());
            }
        );

    [Fact]
    public void ReadersShareAVolumeAmongGuestsAndHostsAndKeepWritersOut() =>
        Run(
            async (a, b) =>
            {
                FakeHypervisor c = new(_world, _folder, "c");
                LibvirtGuest[] readers =
                [
                    .. Enumerable.Range(0, 4).Select(i => Guest($"r{i}", NbdXml(Disk, more: "<readonly/>"))),
                ];
                await a.StartAsync(readers[0]);
                await a.StartAsync(readers[1]);
                await b.StartAsync(readers[2]);
                await c.StartAsync(readers[3]);
                await RefusedAsync("in use by the guest r", () => a.StartAsync(s_db));

                await a.StopAsync(readers[0]);
                Assert.Equal("a b c", await NodesAsync());
                await a.StopAsync(readers[1]);
                await RefusedAsync("attached to b for reading", () => a.StartAsync(s_db));
                await b.StopAsync(readers[2]);
                await c.StopAsync(readers[3]);
                await a.StartAsync(s_db);
                await RefusedAsync("attached to a", () => b.StartAsync(readers[2]));
            }
        );

    [Fact]
    public void WhicheverHostIsLeftWithoutTheMigratingGuestDetaches() =>
        Run(
            async (a, b) =>
            {
                VolumeSession source = (await a.StartAsync(s_db))[0];
                await b.ReceiveAsync(s_db);
                Assert.Equal("a b", await NodesAsync());
                await b.StopAsync(s_db, "failed");
                Assert.Equal("a", await NodesAsync());
                Assert.Equal(ResultCode.Ok, await WriteAsync(source));

                VolumeSession destination = (await b.ReceiveAsync(s_db))[0];
                await a.StopAsync(s_db, "migrated");
                Assert.Equal("b", await NodesAsync());
                Assert.Equal(ResultCode.Ok, await WriteAsync(destination));
            }
        );

    [Fact]
    public void AStartIsNotTakenForAMigrationThatHasEndedEarly() =>
        Run(
            async (a, b) =>
            {
                await a.StartAsync(s_db);
                b.Hook.Migrate(s_db);
                await RefusedAsync("attached to a", () => b.StartAsync(s_db));

                string stored = b.Hook.Migrate(s_db); // by 'virsh migrate --offline'
                b.Write("etc/libvirt/qemu/db.xml", stored);
                await RefusedAsync("attached to a", () => b.StartAsync(LibvirtGuest.Parse(stored)));
            }
        );

    [Fact]
    public void AGuestThatRunsWithoutAnAttachmentMigratesAndGetsOneLater() =>
        Run(
            async (a, b) =>
            {
                await RefusedAsync("neither attached nor open", () => b.ReceiveAsync(s_db));
                VolumeSession source = (await a.LaunchAsync(s_db))[0];
                await b.ReceiveAsync(s_db);
                Assert.Equal(ResultCode.Ok, await WriteAsync(source));
                await a.StopAsync(s_db, "migrated");
                await PauseAsync(1);
                await b.Hook.CatchUpAsync(default);
                Assert.Equal("b", await NodesAsync());
            }
        );

    [Fact]
    public void TheOldCopyOnAFencedHostGetsTheVolumeByNoWayAndItsEndLiftsTheFence() =>
        Run(
            async (a, b) =>
            {
                FakeHypervisor c = new(_world, _folder, "c");
                await a.StartAsync(s_db);
                await _world.Store.Attacher.FenceNodeAsync(s_disk, "a");
                await a.Hook.CatchUpAsync(default);
                Assert.Equal("", await NodesAsync());

                await b.StartAsync(s_db);
                await RefusedAsync("--from a --unfence", () => c.ReceiveAsync(s_db));
                await a.StopAsync(s_db, "destroyed");
                await c.ReceiveAsync(s_db);
                Assert.Equal("b c", await NodesAsync());
            }
        );

    [Fact]
    public void AfterAPowerCutAStartWaitsAndNeitherItsAttachmentNorALostCacheStopsIt() =>
        Run(
            async (a, _) =>
            {
                await LoseCacheAsync(a);
                (a.IsClusterAway, a.IsGatewayAway) = (true, true);
                Task<List<VolumeSession>> start = a.StartAsync(s_db);
                await PauseAsync(100);
                a.IsClusterAway = false;
                await PauseAsync(100);
                Assert.False(start.IsCompleted);
                a.IsGatewayAway = false;
                Assert.Equal(ResultCode.Ok, await WriteAsync((await start)[0]));
                Assert.Equal(["no monitor", "no gateway"], a.Log.Select(line => line.Split(": ")[1]));
            }
        );

    [Fact]
    public void SavedMemoryDoesNotGoOnWithoutTheWritesOfALostCache() =>
        Run(
            async (a, _) =>
            {
                await LoseCacheAsync(a);
                a.Hook.Restore(s_db);
                await RefusedAsync("--guest-stopped", () => a.PrepareAsync(s_db));
            }
        );

    [Fact]
    public void APowerCutInAMigrationLeavesTheVolumeToTheHostThatStartsTheGuest() =>
        Run(
            async (a, b) =>
            {
                await a.StartAsync(s_db);
                await b.ReceiveAsync(s_db);
                a.CutPower();
                await RefusedAsync("through gateway gateway at b", () => a.PrepareAsync(s_db));
                b.CutPower();
                await a.StartAsync(s_db);
                Assert.Equal("a", await NodesAsync());
            }
        );

    [Fact]
    public void LibvirtsStartDetachesTheVolumesOfAllButTheGuestsThatItWillStart() =>
        Run(
            async (a, _) =>
            {
                await _world.CreateAsync("other", 1);
                await a.StartAsync(s_db);
                await a.StartAsync(Guest("web", NbdXml("pool/other")));
                a.Write("etc/libvirt/qemu/autostart/db.xml", "");
                a.CutPower();
                await a.Hook.CatchUpAsync(default);
                Assert.Equal(("a", ""), (await NodesAsync(), await NodesAsync("other")));
            }
        );

    [Fact]
    public void WithoutTheClusterStartsAndStopsEndAtTheirLimitsAndTheDetachIsCaughtUp() =>
        Run(
            async (a, _) =>
            {
                await a.StartAsync(s_db);
                a.IsClusterAway = true;
                TimeSpan began = _world.Cluster.Loop.Now;
                await a.StartAsync(Guest("plain", ""));
                Assert.False(await a.StopAsync(s_db));
                Assert.Equal(10, (_world.Cluster.Loop.Now - began).TotalSeconds, 1.0);
                await RefusedAsync("gave up after 10 minutes: no monitor", () => a.StartAsync(s_rival));

                Task catchUp = a.Hook.CatchUpAsync(default);
                await PauseAsync(60);
                Assert.Equal("a", await NodesAsync());
                a.IsClusterAway = false;
                await catchUp;
                Assert.Equal("", await NodesAsync());
            }
        );

    [Fact]
    public void SavedMemoryDoesNotGoOnAfterARollback() =>
        Run(
            async (a, _) =>
            {
                await _world.Store.CreateSnapshotAsync(s_disk with { Snapshot = "old" });
                await a.StartAsync(s_db);
                await a.StopAsync(s_db, "saved");
                a.Hook.Restore(s_db);
                await a.StartAsync(s_db);
                await a.StopAsync(s_db, "saved");
                await _world.Store.RollBackAsync(s_disk with { Snapshot = "old" });
                for (int i = 0; i < 2; i++)
                {
                    a.Hook.Restore(s_db);
                    await RefusedAsync("--force-boot", () => a.StartAsync(s_db));
                }

                await a.StartAsync(s_db);
            }
        );

    [Fact]
    public void AVhostDiskFollowsItsVolumeAndTakesANamesakeOnlyOfOneThatIsGone() =>
        Run(
            async (a, _) =>
            {
                Guid first = (await _world.Store.GetAsync(s_disk)).Uuid;
                string link = Path.Combine(a.Setup.LinkFolder, new VhostExport(first, 0, false).FileName);
                LibvirtGuest guest = Guest(
                    "db",
                    VhostXml(link),
                    $"<s:disk source='{link}' volume='{Disk}' uuid='{first}'/>"
                );
                await _world.Store.RenameAsync(s_disk, VolumeWorld.Name("renamed"));
                await _world.CreateAsync("disk", 2);
                await a.StartAsync(guest);
                Assert.Equal(("a", ""), (await NodesAsync("renamed"), await NodesAsync()));
                await a.StopAsync(guest);

                await _world.RemoveAsync("renamed");
                await a.StartAsync(guest);
                Assert.Equal("a", await NodesAsync());
                Assert.Equal((await _world.Store.GetAsync(s_disk)).Uuid, guest.Disks[0].VolumeUuid);
                await RefusedAsync("in use by the guest db", () => a.StartAsync(s_rival));
                await a.StopAsync(guest);

                await _world.RemoveAsync("disk");
                await RefusedAsync("pool/disk of disk vda does not exist", () => a.StartAsync(guest));
            }
        );

    [Fact]
    public void AnNbdDiskTakesANamesakeOnlyOfAVolumeThatIsGone() =>
        Run(
            async (a, _) =>
            {
                Guid first = (await _world.Store.GetAsync(s_disk)).Uuid;
                LibvirtGuest guest = Guest(
                    "db",
                    NbdXml(Disk),
                    $"<s:disk source='{Disk}' volume='{Disk}' uuid='{first}'/>"
                );
                await _world.Store.RenameAsync(s_disk, VolumeWorld.Name("renamed"));
                await RefusedAsync("asks for the old name. Run", () => a.StartAsync(guest));
                await _world.CreateAsync("disk", 2);
                await RefusedAsync("which another volume has now", () => a.StartAsync(guest));

                await _world.RemoveAsync("renamed");
                await a.StartAsync(guest);
                Assert.Equal("a", await NodesAsync());
            }
        );

    [Fact]
    public void DisksOfOtherServersAndSharedOnesAreLeftAlone() =>
        Run(
            async (a, _) =>
            {
                a.IsClusterAway = true;
                LibvirtGuest guest = Guest(
                    "db",
                    NbdXml(Disk).Replace("socket='/sockets/nbd.sock'", "name='far'", StringComparison.Ordinal)
                        + NbdXml(Disk, "vdb", "<shareable/>")
                        + VhostXml($"/elsewhere/vhost-{Guid.NewGuid():N}")
                );
                Assert.Equal(3, guest.Disks.Count);
                Assert.Equal("", a.Hook.Migrate(guest));
                await a.PrepareAsync(guest);
                Assert.True(await a.Hook.ReleaseAsync(guest, "shutdown", default));
                Assert.Empty(a.Log);
            }
        );

    [Fact]
    public void AStartOrStopThatIsKilledAfterAnyStepCanBeRepeated() =>
        Run(
            async (a, b) =>
            {
                await LoseCacheAsync(a);
                int steps = 0;
                while (
                    !await _world.EndsWithinAsync(steps++, store =>
                        new GuestAttacher(store).StartAsync(s_disk, "a", false, true, default).AsTask()
                    )
                )
                {
                    Assert.Contains(await NodesAsync(), (string[])["a", ""]);
                }

                Assert.Equal(("a", 0ul), (await NodesAsync(), (await _world.Store.GetAsync(s_disk)).UnflushedBy));
                for (
                    steps = 0;
                    !await _world.EndsWithinAsync(steps, store =>
                        new GuestAttacher(store).StopAsync(s_disk, "a", true, default).AsTask()
                    );
                    steps++
                )
                {
                    await new GuestAttacher(_world.Store).StartAsync(s_disk, "a", false, true, default);
                }

                Assert.Equal(ResultCode.Ok, await WriteAsync((await b.StartAsync(s_db))[0]));
            }
        );

    private static async Task RefusedAsync(string reason, Func<Task> start)
    {
        Exception? refusal = await Record.ExceptionAsync(start);
        Assert.True(refusal is OperatorException or VolumeException, $"{refusal}");
        Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
    }

    private static async Task<ResultCode> WriteAsync(VolumeSession session)
    {
        PageBuffer buffer = new BufferPool().Rent(8);
        BitConverter.TryWriteBytes(buffer.Span, 7L);
        ResultCode result = await session.WriteAsync(0, buffer.Slice(0, 8));
        buffer.Release();
        return result;
    }

    private async Task LoseCacheAsync(FakeHypervisor host)
    {
        await _world.Store.Settings.SetCacheAsync(s_disk, 1 << 20);
        VolumeSession disk = (await host.StartAsync(s_db))[0];
        await disk.FlushAsync();
        await WriteAsync(disk);
        await WriteAsync(disk);
        await PauseAsync(0.1);
        host.CutPower();
        Assert.NotEqual(0ul, (await _world.Store.GetAsync(s_disk)).UnflushedBy);
    }

    private async Task<string> NodesAsync(string volume = "disk") =>
        string.Join(
            ' ',
            (await _world.Store.GetAsync(VolumeWorld.Name(volume))).Attachments.Active.Select(one => one.Name)
        );

    private Task PauseAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), _world.Store.Time);

    private void Run(Func<FakeHypervisor, FakeHypervisor, Task> test) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await test(new(_world, _folder, "a"), new(_world, _folder, "b"));
        });
}
