using System.Diagnostics;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

public sealed class TargetTests
{
    private const string Disk = "pool/disk";
    private const string A = "iqn.2004-10.com.example:a";
    private const string B = "iqn.2004-10.com.example:b";
    private const string Nqn = "nqn.2014-08.com.example:a";

    private readonly VolumeWorld _world = new();
    private readonly ClusterServices _services;
    private readonly StoredTargetDirectory _directory;
    private readonly List<string> _warnings = [];
    private int _operations; // of the directory

    public TargetTests()
    {
        _services = _world.NewServices();
        _directory = new(_world.NewStore(before: (_, _) => Task.FromResult(_operations++)), _warnings.Add);
    }

    private VolumeStore Store => _world.Store;

    [Fact]
    public void AHostFindsATargetAsSoonAsItIsAddedAndOthersDiscoverNothing() =>
        Run(async () =>
        {
            Assert.Empty(await DiscoverAsync(A));
            BlockTarget added = await AddAsync(Disk, A.ToUpperInvariant());
            Assert.Equal([Disk], await DiscoverAsync(A));
            Assert.Empty(await DiscoverAsync(B));
            Assert.Empty(await DiscoverAsync(A[..^1]));
            Target target = (await FindAsync(added.Name.ToUpperInvariant()))!;
            Assert.Equal((await Store.GetAsync(VolumeWorld.Name(Disk))).Uuid, target.Uuid);
            Assert.Null(await _directory.FindAsync(TargetProtocol.Nvme, "nqn" + added.Name[3..], default));
            Assert.True((await _services.Volumes.GetAsync(new() { Volume = Disk }, Caller.Self, default)).Exported);

            await AddAsync(Disk, B);
            await FailsAsync(ErrorCode.NotFound, RemoveAsync(Disk, A + "x"));
            Assert.False((await RemoveAsync(Disk, A)).TargetRemoved);
            Assert.Empty(await DiscoverAsync(A));
            Assert.True((await RemoveAsync(Disk, B)).TargetRemoved);
            Assert.Null(await FindAsync(added.Name));
            await FailsAsync(ErrorCode.NotFound, RemoveAsync(Disk));
            Assert.True(
                (await _services.Targets.RemoveAsync(new() { Volume = Disk }, Caller.Self, default)).TargetRemoved
            );
        });

    [Fact]
    public void ATargetFollowsItsVolumeAndIsNotInherited() =>
        Run(async () =>
        {
            BlockTarget added = await AddAsync(Disk, A, request => request.Mutual = true);
            await Store.RenameAsync(VolumeWorld.Name(Disk), VolumeWorld.Name("other"));
            Assert.Equal(["pool/other"], await DiscoverAsync(A));
            await Store.Mover.MoveAsync(VolumeWorld.Name("other"), VolumeWorld.Name("fast/moved"));
            await _world.RemoveAsync("other");
            Target moved = (await FindAsync(added.Name))!;
            Assert.Equal(("fast/moved", added.Hosts[0].Secret), (moved.Volume.ToString(), moved.Hosts[0].Secret));
            Assert.Empty(await new TargetTable(Store, 1).ListAsync("", 10, default));

            await Store.CreateSnapshotAsync(VolumeWorld.Name("fast/moved@s"));
            await _services.Clones.CreateAsync(
                new() { Snapshot = "fast/moved@s", Volume = "fast/clone" },
                Caller.Self,
                default
            );
            await _services.Jobs.RunAsync(
                _services.Copy,
                new CopyVolumeRequest { Volume = "fast/moved@s", Target = "fast/copy" },
                Caller.Self,
                default
            );
            Assert.Equal(["fast/moved"], await ListAsync(Caller.Self));
            await _world.RemoveAsync("fast/clone");
            await _world.RemoveAsync("fast/copy");

            BlockTarget snapshot = await AddAsync("fast/moved@s", A);
            Assert.True(snapshot.ReadOnly);
            Assert.NotEqual(added.Wwid, snapshot.Wwid);
            Assert.Equal(["fast/moved", "fast/moved@s"], await DiscoverAsync(A));
            Assert.Equal(["fast/moved", "fast/moved@s"], await ListAsync(Caller.Self));
        });

    [Fact]
    public void WhatWouldChangeTheDiskUnderItsHostsIsRefusedWithAdviceThatWorks() =>
        Run(async () =>
        {
            VolumeName disk = VolumeWorld.Name(Disk);
            VolumeName snapshot = disk with { Snapshot = "s" };
            await Store.CreateSnapshotAsync(snapshot);
            await AddAsync(Disk, A);
            await AddAsync(Disk + "@s", A);
            Func<Task> rollBack = () =>
                _services.Jobs.RunAsync(
                    _services.Rollback,
                    new RollBackVolumeRequest { Snapshot = Disk + "@s" },
                    Caller.Self,
                    default
                );
            Func<Task> trash = async () =>
                await Store.Trash.TrashOrRemoveAsync(disk, TimeSpan.FromDays(1), withSnapshots: true);
            foreach (
                Func<Task> change in (Func<Task>[])
                    [
                        rollBack,
                        trash,
                        async () =>
                            await Store.Mirrors.MarkAsync(await Store.GetAsync(disk), new(1, IsCopy: true), default),
                        () => _world.RemoveAsync(Disk),
                        () =>
                            _services.Volumes.ResizeAsync(
                                new()
                                {
                                    Volume = Disk,
                                    Size = 4096,
                                    AllowShrink = true,
                                },
                                Caller.Self,
                                default
                            ),
                    ]
            )
            {
                Assert.Contains("'storage target rm pool/disk'", await FailsAsync(ErrorCode.InUse, change()));
            }

            await _services.Volumes.ResizeAsync(new() { Volume = Disk, Size = 1 << 20 }, Caller.Self, default);
            await RemoveAsync(Disk);
            await rollBack();
            Assert.Contains("rm pool/disk@s'", await FailsAsync(ErrorCode.InUse, trash()));
            await FailsAsync(ErrorCode.InUse, Store.RemoveSnapshotAsync(snapshot).AsTask());
            await RemoveAsync(Disk + "@s");
            Assert.Equal(7, await _world.ReadAsync(Disk));
            await trash();
        });

    [Fact]
    public void AVolumeThatGoesToTheTrashWhileItIsExportedCanBeRestored() =>
        Run(async () =>
        {
            for ((int step, bool isTrashed) = (0, true); isTrashed; step++)
            {
                (int seen, TrashedVolume? trashed) = (0, null);
                VolumeStore slow = _world.NewStore(
                    before: (_, _) => seen++ == step ? TrashAsync() : Task.CompletedTask
                );
                bool isRefused = await VolumeWorld.IsRefusedAsync(AddAsync(Disk, A, on: slow));
                isTrashed = trashed is not null;
                Assert.Equal(isTrashed, isRefused);
                if (trashed is not null)
                {
                    Assert.Empty((await Store.Trash.RestoreAsync(trashed)).Targets.Snapshots);
                }

                Task TrashAsync() => VolumeWorld.IsRefusedAsync(TrashOrThrowAsync());

                async Task TrashOrThrowAsync() =>
                    trashed = await Store.Trash.TrashAsync(VolumeWorld.Name(Disk), TimeSpan.FromDays(1));
            }
        });

    [Fact]
    public void TheCacheOfAnExportedVolumeIsSaidToBeUnused() =>
        Run(async () =>
        {
            var request = new SetVolumeCacheRequest { Volume = Disk, Size = 1 << 20 };
            Caller caller = Caller.Self with { Warn = _warnings.Add };
            await _services.Caches.SetAsync(request, caller, default);
            Assert.Empty(_warnings);
            await AddAsync(Disk, A);
            await _services.Caches.SetAsync(request, caller, default);
            Assert.Contains("is not used", Assert.Single(_warnings), StringComparison.Ordinal);
        });

    [Fact]
    public void AfterAKillAtAnyStepWhatIsServedIsProtectedAndARepeatFinishes() =>
        Run(async () =>
        {
            for ((int steps, bool ended) = (0, false); !ended; steps++)
            {
                ended = await _world.EndsWithinAsync(steps, store => AddAsync(Disk, A, on: store));
                await CheckAsync();
                await AddAsync(Disk, B);
                ended &= await _world.EndsWithinAsync(steps, store => RemoveAsync(Disk, on: store));
                await CheckAsync();
                await Task.WhenAny(RemoveAsync(Disk));
                Assert.Empty((await Store.GetAsync(VolumeWorld.Name(Disk))).Targets.Snapshots);
                Assert.Empty(await new TargetTable(Store, 1).ListAsync("", 10, default));
                Assert.Empty(await new TargetTable(Store, 1).ListOfHostAsync(A, default));
            }

            async Task CheckAsync() =>
                Assert.True(
                    (await ListAsync(Caller.Self)).Length == 0
                        || (await Store.GetAsync(VolumeWorld.Name(Disk))).Targets.Contains(0)
                );
        });

    [Fact]
    public void AMoveThatIsKilledAtAnyStepLeavesExactlyOneTarget() =>
        Run(async () =>
        {
            for ((int steps, bool ended) = (0, false); !ended; steps++)
            {
                (VolumeName from, VolumeName to) = (VolumeWorld.Name($"v{steps}"), VolumeWorld.Name($"fast/v{steps}"));
                await Store.CreateAsync(from, 4096);
                string host = A + steps;
                await AddAsync(from.ToString(), host);
                ended = await _world.EndsWithinAsync(steps, async store =>
                    await store.Mover.RelocateAsync(await store.GetAsync(from), to, default)
                );
                Assert.Single(await DiscoverAsync(host));
                await Store.Mover.RelocateAsync(await Store.GetAsync(from), to, default);
                Assert.Equal([to.ToString()], await DiscoverAsync(host));
                Assert.Empty(await new TargetTable(Store, 1).ListOfHostAsync(host, default));
            }
        });

    [Fact]
    public void AnAddedHostSurvivesWhateverAnotherOperatorDoesAtAnyStep() =>
        Run(async () =>
        {
            for ((int step, bool wasSuspended) = (0, true); wasSuspended; step++)
            {
                // The removal of the last host takes the target with it.
                await AddAsync(Disk, A);
                (wasSuspended, Task removal) = await _world.SuspendAsync(
                    step,
                    store => RemoveAsync(Disk, A, store),
                    () => AddAsync(Disk, B)
                );
                await removal;
                await AddAsync(Disk, A);
                Assert.Equal(wasSuspended ? 1 : 0, (await DiscoverAsync(B)).Length);
                await RemoveAsync(Disk);

                await AddAsync(Disk, A);
                (bool also, Task addition) = await _world.SuspendAsync(
                    step,
                    store => AddAsync(Disk, B, on: store),
                    () => RemoveAsync(Disk, A)
                );
                await addition;
                Assert.Equal([Disk], await DiscoverAsync(B));
                await RemoveAsync(Disk);
                wasSuspended |= also;
            }
        });

    [Fact]
    public void OfAnAdditionAndARemovalOrMoveOfTheVolumeNoneIsHalfDone() =>
        Run(async () =>
        {
            for ((int step, bool wasSuspended) = (0, true); wasSuspended; step++)
            {
                (string gone, string moved, string host) = ($"pool/g{step}", $"pool/m{step}", A + step);
                await Store.CreateAsync(VolumeWorld.Name(gone), 4096);
                bool isKept = true;
                (wasSuspended, Task addition) = await _world.SuspendAsync(
                    step,
                    store => AddAsync(gone, B, on: store),
                    async () => isKept = await VolumeWorld.IsRefusedAsync(_world.RemoveAsync(gone))
                );
                Assert.Equal(isKept, addition.IsCompletedSuccessfully);

                await Store.CreateAsync(VolumeWorld.Name(moved), 4096);
                (_, addition) = await _world.SuspendAsync(
                    step,
                    store => AddAsync(moved, host, on: store),
                    async () => await Store.Mover.MoveAsync(VolumeWorld.Name(moved), VolumeWorld.Name($"fast/m{step}"))
                );
                await (addition.IsCompletedSuccessfully ? addition : AddAsync(moved, host));
                Assert.Single(await DiscoverAsync(host));
            }
        });

    [Fact]
    public void ATenantManagesOnlyItsOwnTargetsAndLearnsNoOtherSecret() =>
        Run(async () =>
        {
            (Caller red, Caller blue) = (await _world.AddTenantAsync("red"), await _world.AddTenantAsync("blue"));
            Caller reader = _world.AddCaller("reader", "volumes r pool=fast");
            await _world.CreateAsync("fast/red/v", 1);
            await _world.CreateAsync("fast/blue/v", 2);
            await AddAsync("fast/blue/v", A, request => request.Authenticate = true);
            BlockTarget own = await AddAsync("fast/red/v", A, request => request.Authenticate = true, red);
            var blues = new GetTargetRequest { Volume = "fast/blue/v" };

            await FailsAsync(ErrorCode.NotPermitted, AddAsync(blues.Volume, B, caller: red));
            await FailsAsync(ErrorCode.NotPermitted, _services.Targets.GetAsync(blues, red, default));
            await FailsAsync(
                ErrorCode.NotPermitted,
                _services.Targets.RemoveAsync(new() { Volume = blues.Volume }, red, default)
            );
            await FailsAsync(ErrorCode.NotPermitted, _services.Reservations.ClearAsync(blues, reader, default));
            await FailsAsync(ErrorCode.NotPermitted, _services.Targets.RevealAsync(blues, reader, default));
            await FailsAsync(ErrorCode.Exists, AddAsync(blues.Volume, A, caller: blue));
            Assert.False((await _services.Targets.RevealAsync(blues, blue, default)).Hosts[0].HasSecret);
            Assert.False((await _services.Targets.GetAsync(blues, Caller.Self, default)).Hosts[0].HasSecret);
            Assert.True((await _services.Targets.RevealAsync(blues, Caller.Self, default)).Hosts[0].HasSecret);
            Assert.Equal(["fast/red/v"], await ListAsync(red));

            // Red has named blue's host, which must not be offered red's disk.
            Assert.Equal(["fast/blue/v"], await DiscoverAsync(A));
            Assert.NotNull((await FindAsync(own.Name))!.FindHost(A));
        });

    [Fact]
    public void AHeaderWithTheUuidOfAnotherVolumeGetsNoTarget() =>
        Run(async () =>
        {
            BlockTarget real = await AddAsync(Disk, A);
            VolumeInfo victim = await Store.GetAsync(VolumeWorld.Name(Disk));
            VolumeInfo forged = await Store.CreateAsync(VolumeWorld.Name("fast/forged"), 4096);
            await _world.ChangeHeaderAsync(
                forged,
                new ObjectOperation()
                    .AddAttribute(
                        OperationCode.SetAttribute,
                        FormerPlaces.Attribute,
                        FormerPlaces.Encode([victim.Place])
                    )
                    .AddAttribute(
                        OperationCode.SetAttribute,
                        VolumeInfo.HeaderAttribute,
                        (forged with { CreatedUnixMilliseconds = victim.CreatedUnixMilliseconds }).EncodeHeader()
                    )
            );
            Assert.Equal(victim.Uuid, (await Store.GetAsync(forged.Name)).Uuid);
            await FailsAsync(ErrorCode.Conflict, AddAsync("fast/forged", B));
            Assert.Equal(victim.Name, (await FindAsync(real.Name))!.Volume);
        });

    [Fact]
    public void ConnectedHostsLearnOfChangesAndOfLostRightsWithinTwoSeconds() =>
        Run(async () =>
        {
            Caller red = await _world.AddTenantAsync("red");
            await _world.CreateAsync("fast/red/v", 1);
            string name = (await AddAsync("fast/red/v", A, caller: red)).Name;
            var seen = new List<string>();
            int discoveries = 0;
            using IDisposable watch = _directory.Watch((await FindAsync(name))!, now =>
                seen.Add(now is null ? "gone" : string.Concat(now.Hosts.Select(host => host.Name[^1])))
            );
            using IDisposable discovery = _directory.WatchDiscovery(TargetProtocol.Iscsi, B, () => discoveries++);
            await AddAsync("fast/red/v", B);
            await PauseAsync(2);
            await AddAsync(Disk, A);
            _world.AddCaller("red", "volumes r pool=fast namespace=red");
            await PauseAsync(2);
            Assert.True(
                (await _services.Targets.GetAsync(new() { Volume = "fast/red/v" }, red, default)).Hosts[0].Suspended
            );
            await RemoveAsync("fast/red/v");
            await PauseAsync(2);
            Assert.Equal(["ab", "b", "gone"], seen);
            await PauseAsync(4);
            Assert.Equal(2, discoveries);
        });

    [Fact]
    public void ARemovalSaysWhichGatewayStillHasTheHost() =>
        Run(async () =>
        {
            var gateway = new GatewayCore(_world.NewStore(), new GatewayOptions("slow"));
            await AddAsync(Disk, A);
            await AddAsync(Disk, B);
            using VolumeSession stays = await gateway.OpenAsync(Disk, new Initiator("10.0.0.1:1", [A]), default);
            for (int i = 0; i < VolumeOpener.MostClients; i++)
            {
                await gateway.OpenAsync(Disk, new Initiator("10.0.0.1:2", [A + i]), default); // They fill the list.
            }

            VolumeSession leaves = await gateway.OpenAsync(Disk, new Initiator("10.0.0.2:1", [B]), default);
            await PauseAsync(1);
            BlockTarget shown = await _services.Targets.GetAsync(new() { Volume = Disk }, Caller.Self, default);
            Assert.All(shown.Hosts, host => Assert.Equal(["slow"], host.ConnectedTo));

            Task<RemoveTargetReply> removal = RemoveAsync(Disk, B);
            await PauseAsync(1);
            Assert.False(removal.IsCompleted);
            leaves.Dispose();
            Assert.Empty((await removal).UnconfirmedGateways);
            Assert.Equal(["slow"], (await RemoveAsync(Disk)).UnconfirmedGateways);
        });

    [Fact]
    public void ARestartedGatewayDoesNotKeepAVolumeOpenForItsFormerHosts() =>
        Run(async () =>
        {
            var before = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            await AddAsync(Disk, A);
            VolumeSession session = await before.OpenAsync(Disk, new Initiator("10.0.0.1:1", [A]), default);
            await PauseAsync(1);
            before.Stop();
            session.AskToReconnect();
            session.WasCutOff = true;
            session.Dispose();

            var after = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            await after.ResumeAsync();
            Assert.Equal(0, after.OpenVolumes);
        });

    [Fact]
    public void HostsThatKeepAskingCostTheClusterABoundedRate() =>
        Run(async () =>
        {
            string name = (await AddAsync(Disk, A)).Name;
            Assert.Null(await FindAsync("iqn.2000-01.other:x"));
            Assert.Empty(await DiscoverAsync("no name"));
            Assert.Equal(0, _operations);

            await Task.WhenAll(Enumerable.Range(0, 500).Select(_ => DiscoverAsync(B)));
            Assert.InRange(_operations, 1, (2 * 3) + (2 * 2)); // a missing table is once looked for in its second place

            long began = Store.Time.GetTimestamp();
            await Task.WhenAll(Enumerable.Range(1, 160).Select(i => FindAsync($"{name}.{i:x}")));
            Assert.InRange(Store.Time.GetElapsedTime(began).TotalSeconds, 0.45, 2);
        });

    [Fact]
    public void ADamagedVolumeHidesNoOtherTarget() =>
        Run(async () =>
        {
            VolumeInfo broken = await Store.CreateAsync(VolumeWorld.Name("broken"), 4096);
            await AddAsync("pool/broken", A);
            await AddAsync(Disk, A);
            await _world.ChangeHeaderAsync(
                broken,
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, [9])
            );
            Assert.Equal([Disk], await DiscoverAsync(A));
            Assert.Equal([Disk], await ListAsync(Caller.Self));
            Assert.Single(_warnings);
        });

    [Fact]
    public void ARepeatKeepsSecretsAndBadRequestsLeaveNothingBehind() =>
        Run(async () =>
        {
            const string Secret = "twelve-chars";
            foreach (
                Action<AddTargetRequest> spoil in (Action<AddTargetRequest>[])
                    [
                        request => request.Hosts.Clear(),
                        request => request.Hosts.Add(Nqn),
                        request => request.Protocol = "fc",
                        request => request.BlockSize = 1024,
                        request => request.Tls = true,
                        request => request.Secret = Secret[1..],
                        request => request.Secret = Secret + "\n",
                        request => request.Secret = request.TargetSecret = Secret,
                        request => (request.Protocol, request.Hosts[0], request.Secret) = ("nvme", Nqn, Secret),
                    ]
            )
            {
                Assert.DoesNotContain(Secret[1..], await FailsAsync(ErrorCode.Invalid, AddAsync(Disk, A, spoil)));
                Assert.Empty((await Store.GetAsync(VolumeWorld.Name(Disk))).Targets.Snapshots);
            }

            BlockTarget first = await AddAsync(Disk, A, request => request.Mutual = true);
            Assert.Equal((16, 16), (first.Hosts[0].Secret.Length, first.Hosts[0].TargetSecret.Length));
            Assert.Equal(first, await AddAsync(Disk, A));
            Assert.Equal(Secret, (await AddAsync(Disk, A, request => request.Secret = Secret)).Hosts[0].Secret);
            await FailsAsync(ErrorCode.Exists, AddAsync(Disk, Nqn, request => request.Protocol = "nvme"));
            await FailsAsync(ErrorCode.Exists, AddAsync(Disk, B, request => request.ReadOnly = true));
            await FailsAsync(ErrorCode.Exists, AddAsync(Disk, B, request => request.BlockSize = 4096));
        });

    [Fact]
    public void AListOfHostsIsNotTakenForOneName() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync(Disk, 1);
            Task adding = AddAsync(Disk, $"{Nqn},{Nqn}2", request => request.Protocol = "nvme");
            Assert.Contains("once for each", await FailsAsync(ErrorCode.Invalid, adding));
        });

    [Fact]
    public void NothingIsExportedBeforeTheUpgradeIsFinished()
    {
        var world = new VolumeWorld(level: FormatLevel.BlockTargets - 1);
        world.Run(async () =>
        {
            await world.CreateAsync(Disk, 1);
            Assert.Contains("upgrade finish", await FailsAsync(ErrorCode.Invalid, AddAsync(Disk, A, on: world.Store)));
        });
    }

    [Theory]
    [InlineData(TargetProtocol.Iscsi, "iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-test-2", true)]
    [InlineData(TargetProtocol.Iscsi, "iqn.1991-05.com.microsoft:WIN_01.corp.example", true)]
    [InlineData(TargetProtocol.Iscsi, "iqn.2008-11.org.linux-kvm", true)]
    [InlineData(TargetProtocol.Iscsi, "eui.02004567A425678D", true)]
    [InlineData(TargetProtocol.Iscsi, "naa.62004567BA64678D0123456789ABCDEF", true)]
    [InlineData(TargetProtocol.Iscsi, "naa.62004567BA64678D01", false)]
    [InlineData(TargetProtocol.Iscsi, "iqn.2004-10.com.example:a\n", false)]
    [InlineData(TargetProtocol.Iscsi, "InitiatorName=iqn.2004-10.com.example", false)]
    [InlineData(TargetProtocol.Nvme, "nqn.2014-08.org.nvmexpress:uuid:f81d4fae-7dec-11d0-a765-00a0c91e6bf6", true)]
    [InlineData(TargetProtocol.Nvme, "nqn.2014-08.com.vmware:nvme:ESX1", true)]
    [InlineData(TargetProtocol.Nvme, "nqn.2014-08.com.example:a b", false)]
    [InlineData(TargetProtocol.Nvme, "", false)]
    public void NamesAreTakenAsRealHostsSendThem(TargetProtocol protocol, string name, bool isValid) =>
        Assert.Equal(isValid, HostNames.IsValid(protocol, HostNames.Fold(protocol, name)));

    [Fact]
    public void AShellPassesWhatUsersTypedUnchangedToThePrintedCommands()
    {
        const string Odd = "a'b\"$HOME;*`\\";
        var target = new Target("iqn.2026-01.x:y", TargetProtocol.Iscsi, Guid.Empty, new("p", "v"), 512, false, []);
        var host = new TargetHost(A, "user", Odd);
        var portal = new TargetPortal(1, "g", System.Net.IPAddress.IPv6Loopback, 3260, true);
        HostCommands[] all = new ConnectCommands(target, host, [portal]).All();
        string script = "iscsiadm() { printf '%s\\n' \"$@\"; }\n" + string.Join('\n', all[0].Lines);
        using var shell = Process.Start(new ProcessStartInfo("sh", ["-c", script]) { RedirectStandardOutput = true })!;
        string[] arguments = shell.StandardOutput.ReadToEnd().Split('\n');
        Assert.Contains(Odd, arguments);
        Assert.Contains("[::1]:3260", arguments);
        Assert.Contains("-ChapSecret 'a''b\"$HOME;*`\\'", all[^1].Lines[^1]);
        Assert.Equal(
            "iscsi://user%secret@[::1]:3260/iqn.2026-01.x:y/0",
            ConnectCommands.UrlOf(target, host with { Secret = "secret" }, portal)
        );
    }

    [Fact]
    public void AHostsNewSecretsComeWithAdvice() =>
        Run(async () =>
        {
            Assert.Null(await AdviceAsync(_ => { }));
            Assert.EndsWith("for good if it has to reconnect", await AdviceAsync(request => request.Mutual = true));
            Assert.Null(await AdviceAsync(request => request.Mutual = true));
            Assert.EndsWith("waits", await AdviceAsync(request => request.Secret = NewKey()));
            Assert.EndsWith("reconnect", await AdviceAsync(request => request.TargetSecret = NewKey()));
            Assert.EndsWith(
                "waits",
                await AdviceAsync(request => (request.Secret, request.TargetSecret) = (NewKey(), NewKey()))
            );

            static string NewKey() => Security.Nvme.DhChapKey.Generate().Text;

            async Task<string?> AdviceAsync(Action<AddTargetRequest> edit) =>
                (await AddAsync(Disk, Nqn, edit + (request => request.Protocol = "nvme"))).Warnings.SingleOrDefault(
                    text => text.Contains("new secrets", StringComparison.Ordinal)
                );
        });

    [Fact]
    public void TheScriptForBootTriesEachPathUntilItIsConnected()
    {
        var target = new Target("nqn.2026-01.x:y", TargetProtocol.Nvme, Guid.Empty, new("p", "v"), 512, false, []);
        TargetPortal[] portals =
        [
            new(1, "g", System.Net.IPAddress.Loopback, 1, true),
            new(2, "h", System.Net.IPAddress.Loopback, 2, true),
        ];
        HostCommands boot = new ConnectCommands(target, new(Nqn), portals)
            .All()
            .Single(one => one.System == "linux-boot");

        // The first gateway answers at the third try, and the second one's path exists.
        string script = """
            exec 3>&1
            modprobe() { :; }
            sleep() { tries=x$tries; }
            nvme() {
                if [ "$7" = 2 ]; then echo already connected; return 1; fi
                [ "$tries" = xx ] && echo connected >&3 || { echo refused; return 1; }
            }

            """;
        var start = new ProcessStartInfo("sh", ["-c", script + string.Join('\n', boot.Lines)]);
        start.RedirectStandardOutput = true;
        using var shell = Process.Start(start)!;
        Assert.Equal("refused\nrefused\nconnected\n", shell.StandardOutput.ReadToEnd());
    }

    private void Run(Func<Task> test) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync(Disk, 7);
            await test();
        });

    private Task PauseAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), Store.Time);

    private ClusterServices On(VolumeStore? store) => store is null ? _services : ServiceWorld.On(store);

    private Task<BlockTarget> AddAsync(
        string volume,
        string host,
        Action<AddTargetRequest>? edit = null,
        Caller? caller = null,
        VolumeStore? on = null
    )
    {
        var request = new AddTargetRequest
        {
            Volume = volume,
            Protocol = "iscsi",
            Hosts = { host },
        };
        edit?.Invoke(request);
        return On(on).Targets.AddAsync(request, caller ?? Caller.Self, default);
    }

    private Task<RemoveTargetReply> RemoveAsync(string volume, string? host = null, VolumeStore? on = null) =>
        On(on)
            .Targets.RemoveAsync(
                new()
                {
                    Volume = volume,
                    Hosts = { host is null ? [] : (string[])[host] },
                    MustExist = true,
                },
                Caller.Self,
                default
            );

    private async Task<Target?> FindAsync(string name) =>
        await _directory.FindAsync(TargetProtocol.Iscsi, name, default);

    private async Task<string[]> DiscoverAsync(string host) =>
        [.. (await _directory.DiscoverAsync(TargetProtocol.Iscsi, host, default)).Select(target => $"{target.Volume}")];

    private async Task<string[]> ListAsync(Caller caller) =>
        [
            .. (
                await Pages.AllAsync(
                    token =>
                        _services.TargetListing.ListAsync(new() { PageSize = 1, PageToken = token }, caller, default),
                    page => page.NextPageToken
                )
            ).SelectMany(page => page.Targets.Select(target => target.Volume)),
        ];
}
