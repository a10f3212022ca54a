using Google.Protobuf;
using Storage.Block;
using Storage.Contracts;
using Storage.Files;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Checking, salvaging and adopting shares.</summary>
public sealed class ShareRepairTests
{
    private const string Team = "fast/team";

    private readonly VolumeWorld _world = new();
    private ByteString _passphrase = ByteString.Empty;

    private ClusterServices Services => field ??= _world.NewServices();

    [Theory]
    [InlineData("")]
    [InlineData("secret")]
    public void ASalvageOfASoundShareLosesNothingAndLeavesNoSnapshot(string passphrase) =>
        _world.Run(async () =>
        {
            _passphrase = ByteString.CopyFromUtf8(passphrase);
            await CreateAsync();
            ShareSalvageResult result = await SalvageAsync("slow/new");
            Assert.Equal(
                (0, "no_port", passphrase.Length > 0),
                (result.LossCount, result.Share.State, result.Share.Encrypted)
            );
            ShareCheckResult check = await CheckAsync("slow/new");
            Assert.Equal((0, 2), (check.ProblemCount, check.Directories));
            await FailsAsync(ErrorCode.Exists, SalvageAsync("slow/new"));
            Assert.Equal(2, (await CheckAsync("slow/new")).Directories);
            Assert.Empty(await _world.SnapshotsAsync(Team));
        });

    [Fact]
    public void ACheckRemovesTheSnapshotOfOneThatWasKilledAndNoOther() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await _world.Store.CreateSnapshotAsync(Name(Team + "@share-check-mine"));
            for (
                int steps = 0;
                !await _world.EndsWithinAsync(steps, store => CheckAsync(Team, ServiceWorld.On(store)));
                steps += 3
            )
            {
                Assert.Equal(0, (await CheckAsync(Team)).ProblemCount);
                Assert.Equal(["share-check-mine"], await _world.SnapshotsAsync(Team));
            }
        });

    [Fact]
    public void ACheckWhoseSnapshotIsRemovedGivesNoVerdict() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await _world.Store.CreateSnapshotAsync(Name(Team + "@s"));
            Task? removal = null;
            VolumeStore store = _world.NewStore(
                before: (name, _) =>
                    name.StartsWith(Cluster.VolumeObjects.DataPrefix, StringComparison.Ordinal)
                        ? removal ??= _world.Store.RemoveSnapshotAsync(Name(Team + "@s")).AsTask()
                        : Task.CompletedTask
            );
            await FailsAsync(ErrorCode.Conflict, CheckAsync(Team + "@s", ServiceWorld.On(store)));
        });

    [Fact]
    public void AShareWithoutSuperblocksIsReportedAndItsSalvageLeavesNothing() =>
        _world.Run(async () =>
        {
            await Services.Shares.CreateAsync(
                new() { Volume = Team, Size = ShareCreation.SmallestSize },
                Caller.Self,
                default
            );
            Assert.Equal(0, (await CheckAsync(Team)).ProblemCount);
            await _world.WriteAsync(Team, 7);
            Assert.Contains("superblocks", Assert.Single((await CheckAsync(Team)).Problems));
            await FailsAsync(ErrorCode.Damaged, SalvageAsync("slow/new"));
            Assert.Empty(await _world.Store.ListAsync("slow"));
        });

    [Fact]
    public void OnlyTheImageOfAShareIsAdopted() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            var image = new MemoryStream();
            await new VolumeExport(_world.Store).ExportAsync(
                await _world.Store.OpenAsync(Name(Team)),
                image,
                null,
                default
            );
            image.Position = 0;
            await _world.Store.Import.ImportAsync(Name("image"), image, image.Length);
            Assert.Equal("no_port", (await AdoptAsync("pool/image")).State);
            await AdoptAsync("pool/image");
            Assert.Equal(2, (await CheckAsync("pool/image")).Directories);

            await _world.Store.CreateAsync(Name("disk"), ShareCreation.SmallestSize);
            await FailsAsync(ErrorCode.Invalid, AdoptAsync("pool/disk"));
            await _world.WriteAsync("disk", 7);
            await FailsAsync(ErrorCode.Invalid, AdoptAsync("pool/disk"));
            Assert.False((await _world.Store.GetAsync(Name("disk"))).IsShare);

            Task<Share> AdoptAsync(string name) =>
                Services.ShareRepair.AdoptAsync(new() { Volume = name }, Caller.Self, default);
        });

    // Makes a share with one directory below its root.
    private async Task CreateAsync()
    {
        var request = new CreateShareRequest { Volume = Team, Size = ShareCreation.SmallestSize };
        if (!_passphrase.IsEmpty)
        {
            request.Passphrase = _passphrase;
        }

        await Services.Shares.CreateAsync(request, Caller.Self, default);
        await new ShareReading(Services.Context, Caller.Self, _passphrase, default).UseAsync(
            await _world.Store.OpenAsync(Name(Team)),
            async disk =>
            {
                using ShareFileSystem files = await ShareFileSystem.MountAsync(
                    disk,
                    new(_world.Store.Time, new Random(1), new PageCache())
                );
                var wanted = new NewFile(FileType.Directory, NewAttributes.None);
                Assert.True(
                    (await files.Names.CreateAsync(FileCaller.Root, Inode.RootNumber, [.. "a"u8], wanted)).IsOk
                );
                await files.UnmountAsync();
                return true;
            }
        );
    }

    private Task<ShareCheckResult> CheckAsync(string name, ClusterServices? services = null) =>
        (services ?? Services).ShareRepair.CheckAsync(name, readsData: true, _passphrase, null, Caller.Self, default);

    private Task<ShareSalvageResult> SalvageAsync(string target) =>
        Services.ShareRepair.SalvageAsync(Team, target, null, _passphrase, null, Caller.Self, default);
}
