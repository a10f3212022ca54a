using System.Net;
using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Storage.Wire;
using Xunit;

namespace Storage.Services.Tests;

public sealed class AttachmentTests
{
    private const string Disk = "pool/disk";

    private static readonly VolumeName s_disk = VolumeName.Parse(Disk);

    private readonly VolumeWorld _world = new();
    private readonly AttachmentService _service;
    private Task _gate = Task.CompletedTask; // holds up every operation of the gateway "frozen"

    public AttachmentTests() => _service = _world.NewServices().Attachments;

    [Theory]
    [InlineData("10.0.0.7:4000", "10.0.0.7", true)]
    [InlineData("10.0.0.7:4000", "host1", false)]
    [InlineData("[::ffff:10.0.0.7]:4000", "10.0.0.7", true)]
    [InlineData("[fd00::7]:4000", "FD00:0:0::7", true)]
    [InlineData("127.0.0.1:4000", "HOST1", true)]
    [InlineData("127.0.0.1:4000", "host2", false)]
    public void AClientMatchesByItsAddressOrOnTheGatewaysMachineByItsHostName(string from, string node, bool matches)
    {
        var attachment = new VolumeAttachment(NodeNames.Parse(node), AttachmentState.Attached, false, 0);
        Assert.Equal(matches, attachment.Matches(Initiator.At(IPEndPoint.Parse(from), ["host1"]).Names));
        Assert.Empty(Initiator.At(null, ["host1"]).Names);
    }

    [Theory]
    [InlineData("Node1.A.com.", "node1", true)]
    [InlineData("node1", "node1.a.com", true)]
    [InlineData("node1.a.com", "node1.b.com", false)]
    [InlineData("node1.a.com", "node10", false)]
    [InlineData("10.0.0.7", "10", false)]
    [InlineData("node.first", "node", false)]
    [InlineData("iqn.2026-01.com.example", "iqn", false)]
    public void AHostNameCountsWithAndWithoutItsDomain(string attached, string machine, bool matches) =>
        Assert.Equal(
            matches,
            new VolumeAttachment(attached, AttachmentState.Attached, false, 0).Matches(Initiator.NamesOf(machine))
        );

    [Theory]
    [InlineData("node1", "NODE1.a.com")]
    [InlineData("node1.a.com", "node1")]
    public void AForcedDetachFindsTheNodeUnderItsOtherNameAndSoDoesTheNextAttach(string attached, string typed) =>
        Run(async gateway =>
        {
            await AttachAsync(attached);
            using VolumeSession guest = await OpenAsync(gateway, "node1");
            Assert.Equal([attached], (await DetachAsync(typed, force: true)).Detached);
            Assert.NotEqual(ResultCode.Ok, await WriteAsync(guest, 2));
            Assert.Empty((await DetachAsync(typed, force: true)).Detached);

            AttachmentList again = await AttachAsync(typed);
            Assert.Equal("node1.a.com", Assert.Single(again.Attachments).Node, ignoreCase: true);
            Assert.Empty(again.Fenced);
        });

    [Fact]
    public void AForcedDetachThatWouldFenceNobodyOrTheWrongNodeFails() =>
        Run(async gateway =>
        {
            var machine = new Initiator("a:1", Initiator.NamesOf("node1.a.com"));
            using VolumeSession guest = await gateway.OpenAsync(Disk, machine, default);
            await InvalidAsync("without an attachment", () => DetachAsync("node1", force: true));
            await AttachAsync("node1");
            await InvalidAsync("attached to node1, not to 10.0.0.7", () => DetachAsync("10.0.0.7", force: true));
            await InvalidAsync("not to node1.b.com", () => DetachAsync("node1.b.com", force: true));
            await RefusedAsync("attached to node1", () => AttachAsync("node1.b.com"));

            Assert.Equal("node1.a.com", Assert.Single((await AttachAsync("node1.a.com")).Attachments).Node);
            await AttachAsync("node1.b.com", migration: true);
            await InvalidAsync("node1.a.com or node1.b.com", () => DetachAsync("node1", force: true));
            await InvalidAsync("without a port", () => AttachAsync("10.0.0.7:4000"));
            var ofDriver = new DetachVolumeRequest
            {
                Volume = Disk,
                Node = "node2",
                Force = true,
                IfAttached = true,
            };
            Assert.Empty((await _service.DetachAsync(ofDriver, Caller.Self, default)).Fenced);
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 2));
        });

    [Fact]
    public void AForcedDetachOfAnUnusedVolumeFencesTheNameThatWasGiven() =>
        Run(async gateway =>
        {
            Assert.Equal("a", Assert.Single((await DetachAsync("a", force: true)).Fenced).Node);
            await RefusedAsync("by force", () => OpenAsync(gateway, "a"));
            using VolumeSession other = await OpenAsync(gateway, "b");
        });

    [Fact]
    public void OnlyTheAttachedNodeOpensTheVolumeAndAnyNodeItsSnapshots() =>
        Run(async gateway =>
        {
            await _world.Store.CreateSnapshotAsync(s_disk with { Snapshot = "monday" });
            AttachmentList first = await AttachAsync("a");
            await PauseAsync(2);
            Assert.Equal(first, await AttachAsync("A"));

            await RefusedAsync("attached to a, and this client is known as b", () => OpenAsync(gateway, "b"));
            using VolumeSession backup = await OpenAsync(gateway, "b", Disk + "@monday");
            using VolumeSession guest = await OpenAsync(gateway, "a");
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 2));
            await RefusedAsync("attached to a", () => OpenAsync(gateway, "b"));
            Contracts.Volume shown = await _world
                .NewServices()
                .Volumes.GetAsync(new() { Volume = Disk }, Caller.Self, default);
            Assert.Equal([("a", true)], shown.Attachments.Select(one => (one.Node, one.Open)));
        });

    [Fact]
    public void ASecondAttachmentIsForALiveMigrationAndAThirdIsRefused() =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            await RefusedAsync("--live-migration", () => AttachAsync("b"));
            await AttachAsync("b", migration: true);
            await RefusedAsync("two attachments are the limit", () => AttachAsync("c", migration: true));
            VolumeException other = await VolumeWorld.RefusalAsync(() => AttachAsync("a", readOnly: true));
            Assert.Equal(VolumeProblem.Exists, other.Problem);

            VolumeSession source = await OpenAsync(gateway, "a");
            using VolumeSession target = await OpenAsync(gateway, "b");
            await RefusedAsync("still open for clients a:1, b:1", () => DetachAsync("a"));
            source.Dispose();
            Assert.Equal(["a"], (await DetachAsync("a")).Detached);
            Assert.Empty((await DetachAsync("a")).Detached);
            Assert.Equal(ResultCode.Ok, await WriteAsync(target, 2));
        });

    [Fact]
    public void AttachAdoptsTheNodesOwnClientsAndIsRefusedForOthers() =>
        Run(async gateway =>
        {
            using VolumeSession guest = await OpenAsync(gateway, "a");
            await RefusedAsync("open for client a:1", () => AttachAsync("b"));
            await RefusedAsync("open for client a:1", () => AttachAsync("a", readOnly: true));
            await AttachAsync("a");
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 2));
        });

    [Fact]
    public void AClientThatComesDuringAnAttachIsEitherSeenOrRefused() =>
        Run(async _ =>
        {
            Func<Task>? attach = null;
            int steps = 0;
            VolumeStore store = _world.NewStore(before: (_, _) => --steps == 0 ? attach!() : Task.CompletedTask);
            var gateway = new GatewayCore(store, new("racing"));
            using VolumeSession own = await OpenAsync(gateway, "a");
            var outcomes = new HashSet<bool>();
            for (int step = 1; step <= 6; step++)
            {
                Task<bool> attaching = Task.FromResult(true);
                attach = () => Task.WhenAny(attaching = VolumeWorld.IsRefusedAsync(AttachAsync("a")), PauseAsync(0.1));
                steps = step;
                Task<VolumeSession> opening = OpenAsync(gateway, "b");
                bool isShutOut = await VolumeWorld.IsRefusedAsync(opening);
                steps = 0;
                Assert.NotEqual(isShutOut, await attaching);
                outcomes.Add(isShutOut);
                if (isShutOut)
                {
                    var undo = new AttachmentSteps(_world.Store, await _world.Store.GetAsync(s_disk), default);
                    await undo.ReadAsync();
                    Assert.True(await undo.TryStoreAsync(VolumeAttachments.None));
                }
                else
                {
                    (await opening).Dispose();
                }

                await PauseAsync(0.1);
            }

            Assert.Equal(2, outcomes.Count);
        });

    [Fact]
    public void AReadOnlyAttachmentRefusesWrites() =>
        Run(async gateway =>
        {
            await AttachAsync("a", readOnly: true);
            using VolumeSession guest = await OpenAsync(gateway, "a");
            Assert.True(guest.IsReadOnly);
            Assert.Equal(ResultCode.NotPermitted, await WriteAsync(guest, 2));
            Assert.Equal(ResultCode.NotPermitted, await guest.DiscardAsync(0, 8));
            Assert.Equal(ResultCode.NotPermitted, await guest.ZeroAsync(0, 8));
            Assert.Equal(1, await Numbers.ReadAsync(guest.Volume, 0));
        });

    [Fact]
    public void AProgramWithoutAGatewayCannotWritePastAnAttachment() =>
        Run(async _ =>
        {
            Block.Volume unlocked = await _world.NewStore().OpenAsync(s_disk);
            await AttachAsync("a");
            Block.Volume locked = await _world.NewStore().OpenAsync(s_disk, "program");
            Assert.Equal(ResultCode.NotPermitted, await Numbers.WriteAsync(unlocked, 0, 2));
            Assert.Equal(ResultCode.NotPermitted, await Numbers.WriteAsync(locked, 0, 2));

            // Release 1.3 knows the lowest seven feature bits, and refuses a volume that has another.
            byte[] header = (await _world.Store.GetAsync(s_disk)).EncodeHeader();
            Assert.NotEqual(0UL, new WireReader(header.AsSpan(3)).ReadUInt64() >> 7);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void DetachForgetsAGuestThatIsNotConnected(bool wasAskedToReconnect) =>
        Run(async _ =>
        {
            var patient = new VolumeStore(
                _world.Store.Client,
                _world.Store.Time,
                new Random(1),
                _world.Store.Authority
            );
            await AttachAsync("a");
            VolumeSession guest = await OpenAsync(new GatewayCore(patient, new("patient")), "a");
            await WriteAsync(guest, 2);
            if (wasAskedToReconnect)
            {
                await _world.Store.Openers.ReconnectAsync(s_disk);
            }

            guest.WasCutOff = true;
            guest.Dispose();
            TimeSpan began = _world.Cluster.Loop.Now;
            await DetachAsync("a");
            await _world.Store.RemoveAsync(s_disk);
            Assert.InRange((_world.Cluster.Loop.Now - began).TotalSeconds, 0, 1);
        });

    [Fact]
    public void ANodeThatReturnsAfterAForcedDetachCannotWriteWhereverTheCommandWasKilled() =>
        Run(async other =>
        {
            GatewayCore frozen = NewGateway("frozen");
            await _world.Store.Settings.SetCacheAsync(s_disk, 1 << 20);
            (bool hasEnded, bool wasFree) = (false, false);
            for (int steps = 0; !hasEnded; steps++)
            {
                await AttachAsync("a");
                VolumeSession old = await OpenAsync(frozen, "a");
                await old.FlushAsync();
                await WriteAsync(old, 2);
                await WriteAsync(old, 2);
                await PauseAsync(0.1);
                var thaw = new TaskCompletionSource();
                _gate = thaw.Task;
                Assert.Equal(ResultCode.Ok, await WriteAsync(old, 3)); // stays in the cache

                hasEnded = await _world.EndsWithinAsync(steps, store =>
                    store.Attacher.DetachByForceAsync(s_disk, "a").AsTask()
                );
                bool isFree = !await VolumeWorld.IsRefusedAsync(AttachAsync("b"));

                // The header's first place frees the volume. The command's last steps copy it to its second place.
                Assert.True(isFree || !(hasEnded || wasFree), $"the volume is not free after {steps} steps");
                Assert.True(steps > 0 || !isFree);
                wasFree = isFree;
                if (!isFree)
                {
                    Assert.True((await DetachAsync("a", force: true)).CacheDropped);
                    await AttachAsync("b");
                }

                VolumeSession next = await OpenAsync(other, "b");
                Assert.Equal(ResultCode.Ok, await WriteAsync(next, 4));
                await next.CloseAsync();
                await DetachAsync("b");

                thaw.SetResult();
                Assert.NotEqual(ResultCode.Ok, await old.FlushAsync());
                Assert.NotEqual(ResultCode.Ok, await WriteAsync(old, 5));
                await old.CloseAsync();
                await RefusedAsync("detached from a by force", () => OpenAsync(frozen, "a"));
                Assert.Equal(4, await _world.ReadAsync("disk"));
            }
        });

    [Fact]
    public void AForcedDetachAlsoStopsANodeThatHasNotWrittenYetAndUnfenceLetsItIn() =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            using VolumeSession idle = await OpenAsync(NewGateway("frozen"), "a");
            var thaw = new TaskCompletionSource();
            _gate = thaw.Task;
            Assert.Equal("fenced", Assert.Single((await DetachAsync("", force: true)).Fenced).State);
            Assert.Single((await DetachAsync("a")).Fenced);
            thaw.SetResult();
            Assert.NotEqual(ResultCode.Ok, await WriteAsync(idle, 2));
            await RefusedAsync("by force", () => OpenAsync(gateway, "a"));
            await (await OpenAsync(gateway, "b")).CloseAsync();

            var unfence = new DetachVolumeRequest { Volume = Disk, Unfence = true };
            Assert.Equal(["a"], (await _service.DetachAsync(unfence, Caller.Self, default)).Unfenced);
            Assert.Empty((await _service.DetachAsync(unfence, Caller.Self, default)).Unfenced);
            using VolumeSession back = await OpenAsync(gateway, "a");
            Assert.Equal(1, await Numbers.ReadAsync(back.Volume, 0));
        });

    [Fact]
    public void ANodeIsSilentOnlyAfterItsOwnGatewayHasShownNoSignOfLifeForLong() =>
        Run(async gateway =>
        {
            AttachmentService watcher = ServiceWorld.On(_world.NewStore(times: new VolumeLockTimes())).Attachments;
            await AttachAsync("a");
            await AttachAsync("b", migration: true);
            using VolumeSession idle = await OpenAsync(NewGateway("frozen"), "a");
            using VolumeSession other = await OpenAsync(gateway, "b");
            Assert.False(await IsSilentAsync("a"));

            // A pause of ten seconds is no death.
            var thaw = new TaskCompletionSource();
            _gate = thaw.Task;
            Task<bool> paused = IsSilentAsync("a");
            await PauseAsync(10);
            thaw.SetResult();
            Assert.False(await paused);

            _gate = new TaskCompletionSource().Task;
            await PauseAsync(1);
            Assert.True(await IsSilentAsync("a"));
            Assert.False(await IsSilentAsync("b"));

            // Nor is a node dead whose map is about to open the volume again.
            await DetachAsync("a", force: true);
            await AttachAsync("c", migration: true);
            Task<bool> starting = IsSilentAsync("c");
            await PauseAsync(10);
            using VolumeSession late = await OpenAsync(gateway, "c");
            Assert.False(await starting);

            async Task<bool> IsSilentAsync(string node) =>
                await watcher.WatchAsync(Disk, node, Caller.Self, default) is not null;
        });

    [Theory]
    [InlineData("nothing")]
    [InlineData("attached anew")]
    [InlineData("opened anew")]
    public void ASilentNodeIsFencedOnlyIfItHasNotReturnedSince(string since) =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            NodeSilence? silence = await WatchAsync("a");
            Assert.NotNull(silence);
            if (since == "attached anew")
            {
                await DetachAsync("a", force: true);
                await AttachAsync("a");
            }

            using VolumeSession? guest = since == "opened anew" ? await OpenAsync(gateway, "a") : null;
            bool isFenced = await _service.TryDetachSilentAsync(Disk, silence, Caller.Self, default);
            Assert.Equal(since == "nothing", isFenced);
            AttachmentList list = await _service.ListAsync(new() { Volume = Disk }, Caller.Self, default);
            Assert.Equal(isFenced ? 0 : 1, list.Attachments.Count);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AFenceThatWasPausedBeforeItsWriteSparesANodeThatHasReturned(bool opens) =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            var (paused, resume) = (new TaskCompletionSource(), new TaskCompletionSource());
            VolumeStore store = _world.NewStore(
                before: (_, operation) => operation.IsWrite && paused.TrySetResult() ? resume.Task : Task.CompletedTask
            );
            NodeSilence? silence = await NodeSilence.WatchAsync(store, s_disk, "a", default);
            Task<bool> fence = store.Attacher.TryDetachSilentAsync(s_disk, silence!, default).AsTask();
            await paused.Task;
            using VolumeSession? guest = opens ? await OpenAsync(gateway, "a") : null;
            await (opens ? Task.CompletedTask : _service.SpareAsync(Disk, Caller.Self, default));
            resume.SetResult();

            Assert.False(await fence);
            AttachmentList list = await _service.ListAsync(new() { Volume = Disk }, Caller.Self, default);
            Assert.Equal("attached", Assert.Single(list.Attachments).State);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AGatewayThatWakesUpAfterItWasFoundSilentIsNotFenced(bool wakes) =>
        Run(async _ =>
        {
            await AttachAsync("a");
            using VolumeSession idle = await OpenAsync(NewGateway("frozen"), "a");
            var thaw = new TaskCompletionSource();
            _gate = thaw.Task;
            await PauseAsync(1);
            NodeSilence? silence = await WatchAsync("a");
            Assert.NotNull(silence);
            if (wakes)
            {
                thaw.SetResult();
                await PauseAsync(2);
            }

            Assert.Equal(!wakes, await _service.TryDetachSilentAsync(Disk, silence, Caller.Self, default));
        });

    [Fact]
    public void ANamelessReaderOfASnapshotIsNoSignOfANodesLife() =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            await _world.Store.CreateSnapshotAsync(s_disk with { Snapshot = "monday" });
            using VolumeSession backup = await gateway.OpenAsync(Disk + "@monday", new Initiator("b:1", []), default);
            Assert.NotNull(await WatchAsync("a"));
        });

    [Fact]
    public void AForcedDetachLeavesTheOtherNodeOfTheSameGatewayAlone() =>
        Run(async gateway =>
        {
            await AttachAsync("a");
            await AttachAsync("b", migration: true);
            VolumeSession source = await OpenAsync(gateway, "a");
            source.Revoked += _ => source.Dispose();
            using VolumeSession target = await OpenAsync(gateway, "b");
            await WriteAsync(source, 2);

            await DetachAsync("a", force: true);

            Assert.Equal(ResultCode.NotPermitted, await WriteAsync(source, 3));
            Assert.Equal(ResultCode.Ok, await WriteAsync(target, 4));
        });

    [Fact]
    public void AnAttachedVolumeKeepsItsNameAndDataAndOnlyAMoveTakesItsAttachmentAlong() =>
        Run(async gateway =>
        {
            VolumeStore store = _world.Store;
            VolumeName snapshot = s_disk with { Snapshot = "monday" };
            await AttachAsync("a");
            await store.CreateSnapshotAsync(snapshot);
            await RefusedAsync("attached to a", () => store.RollBackAsync(snapshot).AsTask());
            await RefusedAsync("attached to a", () => _world.RemoveAsync("disk"));
            await RefusedAsync("attached to a", () => store.RenameAsync(s_disk, VolumeWorld.Name("new")).AsTask());
            await RefusedAsync("attached to a", () => store.ResizeAsync(s_disk, 8, allowShrink: true).AsTask());
            await store.Clones.CloneAsync(snapshot, VolumeWorld.Name("clone"));
            await _world.WriteAsync("clone", 2);
            await _world.RemoveAsync("clone");
            await store.RemoveSnapshotAsync(snapshot);

            await store.Mover.MoveAsync(s_disk, VolumeName.Parse("fast/disk"));
            await RefusedAsync("attached to a", () => OpenAsync(gateway, "b"));
            await store.RemoveAsync(s_disk);
            using VolumeSession guest = await OpenAsync(gateway, "a", "fast/disk");
            Assert.Equal(1, await Numbers.ReadAsync(guest.Volume, 0));
            await RefusedAsync("attached to a", () => OpenAsync(gateway, "b", "fast/disk"));
        });

    [Fact]
    public void AMachineIsKnownByItsHostNameWithAndWithoutItsDomain()
    {
        Assert.Equal(["node1.example.com", "node1"], Initiator.NamesOf("node1.example.com"));
        Assert.Equal(["node1"], Initiator.NamesOf("node1"));
    }

    [Fact]
    public void TheOldNameOfAMovedVolumeDetachesItWheneverItMoves() =>
        Run(async gateway =>
        {
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                (string old, string moved) = ($"pool/d{step}", $"fast/d{step}");
                await _world.CreateAsync(old, 1);
                await _service.AttachAsync(new() { Volume = old, Node = "a" }, Caller.Self, default);
                (wasSuspended, Task detach) = await _world.SuspendAsync(
                    step,
                    store =>
                        ServiceWorld
                            .On(store)
                            .Attachments.DetachAsync(new() { Volume = old, Force = true }, Caller.Self, default),
                    () => _world.Store.Mover.MoveAsync(VolumeName.Parse(old), VolumeName.Parse(moved)).AsTask()
                );
                await detach;
                AttachmentList list = await _service.ListAsync(new() { Volume = old }, Caller.Self, default);
                Assert.Equal((wasSuspended ? moved : old, "a"), (list.Volume, Assert.Single(list.Fenced).Node));
                await RefusedAsync("by force", () => OpenAsync(gateway, "a", old));
            }

            Caller formerOwner = _world.AddCaller("owner", "volumes rw pool=pool");
            await Assert.ThrowsAsync<ServiceException>(() =>
                _service.AttachAsync(new() { Volume = "pool/d0", Node = "b" }, formerOwner, default)
            );
        });

    [Fact]
    public void AMirrorWritesToAFormerPrimaryThatHasAFencedNode() =>
        Run(async gateway =>
        {
            var mirror = new VolumeStore(_world.Store.Client, _world.Store.Time, new Random(1), _world.Store.Authority)
            {
                MirrorOwner = 77,
            };
            await AttachAsync("a");
            await RefusedAsync("attached to a", () => MarkAsync(isCopy: true));
            await DetachAsync("a", force: true);
            await MarkAsync(isCopy: true);

            Block.Volume copy = await mirror.Mirrors.OpenCopyAsync(s_disk, 4 * VolumeWorld.ObjectBytes, default);
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(copy, 0, 2));
            await RefusedAsync("a mirror's copy", () => AttachAsync("b"));
            await MarkAsync(isCopy: false);
            await RefusedAsync("by force", () => OpenAsync(gateway, "a"));

            async Task MarkAsync(bool isCopy) =>
                await mirror.Mirrors.MarkAsync(await mirror.GetAsync(s_disk), new MirrorMark(1, isCopy), default);
        });

    [Fact]
    public void AVolumeThatWasRemovedDuringAnAttachThatWasCutOffCanBeRestored() =>
        Run(async _ =>
        {
            // The attach has found the volume, and stores its record only after the removal.
            var attach = new AttachmentSteps(_world.Store, await _world.Store.GetAsync(s_disk), default);
            VolumeAttachments none = await attach.ReadAsync();
            TrashedVolume trashed = await _world.Store.Trash.TrashAsync(s_disk, TimeSpan.FromDays(1));
            Assert.True(
                await attach.TryEvictAndStoreAsync(none.With(new("a", AttachmentState.Attached, false, 0)), [])
            );

            await _world.Store.Trash.RestoreAsync(trashed);
            Assert.Equal(["a"], (await DetachAsync("")).Detached);
            Assert.Equal(1, await _world.ReadAsync("disk"));
        });

    [Fact]
    public void AForcedDetachDoesNotHideThatAnEarlierGuestHasLostItsCache() =>
        Run(async gateway =>
        {
            await _world.Store.Settings.SetCacheAsync(s_disk, 1 << 20);
            VolumeSession earlier = await OpenAsync(NewGateway("frozen"), "a");
            await earlier.FlushAsync();
            await WriteAsync(earlier, 2);
            await WriteAsync(earlier, 2);
            await PauseAsync(0.1);
            _gate = new TaskCompletionSource().Task;
            Assert.Equal(ResultCode.Ok, await WriteAsync(earlier, 3)); // stays in the cache

            await AttachAsync("b");
            Assert.False((await DetachAsync("b", force: true)).CacheDropped);

            VolumeException refusal = await VolumeWorld.RefusalAsync(() => OpenAsync(gateway, "a"));
            Assert.Contains("--guest-stopped", refusal.Message, StringComparison.Ordinal);
        });

    [Fact]
    public void ASessionIsToldOfAResizeAndUsesTheNewSize() =>
        Run(async gateway =>
        {
            using VolumeSession guest = await OpenAsync(gateway, "a");
            var sizes = new List<long>();
            guest.Resized += sizes.Add;
            await _world.Store.ResizeAsync(s_disk, 1 << 20);
            await PauseAsync(2);
            Assert.Equal([1 << 20], sizes);
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(guest.Volume, (1 << 20) - 8, 2));
        });

    [Theory]
    [InlineData("")]
    [InlineData("a b")]
    [InlineData("a\n")]
    [InlineData("ä")]
    public void ANodesNameIsChecked(string node) =>
        Run(async _ =>
            Assert.Equal(VolumeProblem.Invalid, (await VolumeWorld.RefusalAsync(() => AttachAsync(node))).Problem)
        );

    [Fact]
    public void ACallerWithoutRightsLearnsAndChangesNothing() =>
        Run(async gateway =>
        {
            var stranger = new Caller(Cluster.Principal.Stranger);
            await Assert.ThrowsAsync<ServiceException>(() =>
                _service.AttachAsync(new() { Volume = Disk, Node = "a" }, stranger, default)
            );
            await Assert.ThrowsAsync<ServiceException>(() =>
                _service.DetachAsync(new() { Volume = Disk, Force = true }, stranger, default)
            );
            await Assert.ThrowsAsync<ServiceException>(() =>
                _service.ListAsync(new() { Volume = Disk }, stranger, default)
            );
            await Assert.ThrowsAsync<NotAllowedException>(() =>
                gateway.OpenAsync(Disk, new Initiator("a:1", []).As(stranger.Principal), default).AsTask()
            );
        });

    [Fact]
    public void DamagedAttachmentsAreReportedAndOnlyTheNewestFencesAreKept()
    {
        VolumeAttachments all = VolumeAttachments.None.With(new("kept", AttachmentState.Attached, true, 1));
        for (int i = 0; i <= VolumeAttachments.MostFenced; i++)
        {
            all = all.With(new($"n{i}", AttachmentState.Fenced, false, i));
        }

        Assert.Equal(all.All, VolumeAttachments.Decode(s_disk, all.Packed).All);
        Assert.Equal(["kept", "n1"], all.All.Take(2).Select(record => record.Name));
        var random = new Random(1);
        for (int i = 0; i < 2000; i++)
        {
            byte[] damaged = all.Packed[..^random.Next(2)];
            damaged[random.Next(damaged.Length)] = (byte)random.Next(256);
            Assert.True(
                Record.Exception(() => VolumeAttachments.Decode(s_disk, damaged)) is null or MalformedDataException
            );
        }
    }

    private static Task<VolumeSession> OpenAsync(GatewayCore gateway, string node, string volume = Disk) =>
        gateway.OpenAsync(volume, new Initiator($"{node}:1", [node]), default).AsTask();

    private static async Task<ResultCode> WriteAsync(VolumeSession session, long number)
    {
        PageBuffer buffer = new BufferPool().Rent(8);
        BitConverter.TryWriteBytes(buffer.Span, number);
        ResultCode result = await session.WriteAsync(0, buffer.Slice(0, 8));
        buffer.Release();
        return result;
    }

    private static Task InvalidAsync(string reason, Func<Task> command) =>
        RefusedAsync(reason, command, VolumeProblem.Invalid);

    private static async Task RefusedAsync(
        string reason,
        Func<Task> command,
        VolumeProblem problem = VolumeProblem.InUse
    )
    {
        VolumeException refusal = await VolumeWorld.RefusalAsync(command);
        Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
        Assert.Equal(problem, refusal.Problem);
    }

    private Task<AttachmentList> AttachAsync(string node, bool readOnly = false, bool migration = false) =>
        _service.AttachAsync(
            new()
            {
                Volume = Disk,
                Node = node,
                ReadOnly = readOnly,
                LiveMigration = migration,
            },
            Caller.Self,
            default
        );

    private Task<DetachVolumeReply> DetachAsync(string node, bool force = false) =>
        _service.DetachAsync(
            new()
            {
                Volume = Disk,
                Node = node,
                Force = force,
            },
            Caller.Self,
            default
        );

    private Task<NodeSilence?> WatchAsync(string node) => _service.WatchAsync(Disk, node, Caller.Self, default);

    private Task PauseAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), _world.Store.Time);

    private GatewayCore NewGateway(string name) =>
        new(_world.NewStore(before: (_, _) => name == "frozen" ? _gate : Task.CompletedTask), new(name));

    private void Run(Func<GatewayCore, Task> test) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await test(NewGateway("gateway"));
        });
}
