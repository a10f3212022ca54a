using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>The mark of a share goes wherever its content goes, and its generation rises when that is replaced.
/// </summary>
public sealed class ShareMarkTests : IDisposable
{
    private readonly BackupWorld _world = new();

    private VolumeStore Store => _world.Cluster.Store;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void ClonesCopiesAndRestoredBackupsAreSharesAndTheBackupOfADiskIsNone() =>
        _world.Run(async () =>
        {
            await CreateAsync(Store, "team");
            await Store.CreateSnapshotAsync(Name("team@s"));
            await Store.Clones.CloneAsync(Name("team@s"), Name("clone"));
            await Store.Flattener.FlattenAsync(Name("clone"));
            ClusterServices services = _world.Cluster.NewServices();
            var copy = new CopyVolumeRequest { Volume = "pool/team@s", Target = "fast/copy" };
            await services.Jobs.RunAsync(services.Copy, copy, Caller.Self, default);
            (copy.Target, copy.Encrypt, copy.Sparse) = ("fast/secret", true, true);
            copy.NewPassphrase = ByteString.CopyFromUtf8("secret");
            await services.Jobs.RunAsync(services.Copy, copy, Caller.Self, default);
            await _world.Cluster.CreateAsync("disk", 1);
            await _world.AddTargetAsync();
            foreach (string name in (string[])["pool/team", "pool/disk"])
            {
                await _world.BackUpAsync(name);
                await _world.RestoreAsync(name, name + "2");
            }

            foreach (string name in (string[])["clone", "fast/copy", "fast/secret", "team2"])
            {
                Assert.True((await Store.GetAsync(Name(name))).IsShare, name);
            }

            Assert.Equal(0UL, await GenerationAsync("disk2"));
        });

    [Fact]
    public void TheGenerationRisesOnlyWhenTheContentIsReplaced() =>
        _world.Run(async () =>
        {
            await CreateAsync(Store, "old");
            await Store.RenameAsync(Name("old"), Name("team"));
            await Store.ResizeAsync(Name("team"), 2 * ShareCreation.SmallestSize);
            await Store.Trash.RestoreAsync(
                (await Store.Trash.TrashOrRemoveAsync(Name("team"), null, TimeSpan.FromDays(1), false, null, default))!
            );
            await Store.Mover.MoveAsync(Name("team"), Name("fast/team"));
            await Store.CreateSnapshotAsync(Name("fast/team@s"));
            await MarkAsync(new MirrorMark(7, IsCopy: false));
            await MarkAsync(default);
            Assert.Equal(1UL, await GenerationAsync("fast/team"));

            await Store.RollBackAsync(Name("fast/team@s"));
            Assert.Equal(2UL, await GenerationAsync("fast/team"));
            await MarkAsync(new MirrorMark(7, IsCopy: true));
            await MarkAsync(new MirrorMark(7, IsCopy: false));
            Assert.Equal(3UL, await GenerationAsync("fast/team"));

            async Task MarkAsync(MirrorMark mark) =>
                await Store.Mirrors.MarkAsync(await Store.GetAsync(Name("fast/team")), mark, default);
        });

    [Fact]
    public void StreamsOfChangesCarryTheMarkAndRaiseTheGeneration() =>
        _world.Run(async () =>
        {
            await CreateAsync(Store, "team");
            await SendAsync("team", null, "a", "copy");
            Assert.Equal(1UL, await GenerationAsync("copy"));
            await SendAsync("team", "a", "b", "copy");
            Assert.Equal(2UL, await GenerationAsync("copy"));

            await CreateAsync(Store, "empty");
            await _world.Cluster.CreateAsync("disk", 1);
            Assert.Contains("holds a disk", (await RefusalAsync(() => SendAsync("disk", null, "a", "empty"))).Message);
        });

    [Fact]
    public void OsdsLetATenantWriteTheMark()
    {
        var world = new TenantWorld();
        world.Run(async () =>
        {
            await CreateAsync(world.Acme, "pool/acme/team");
            await world.Acme.CreateSnapshotAsync(Name("pool/acme/team@s"));
            await world.Acme.RollBackAsync(Name("pool/acme/team@s"));
            Assert.Equal(2UL, (await world.Admin.GetAsync(Name("pool/acme/team"))).ShareGeneration);
        });
    }

    [Fact]
    public void ARecordFromThePoolThatAShareHasLeftServesNothing() =>
        _world.Run(async () =>
        {
            ShareRecord left = await Store.Shares.ServeAsync(
                await CreateAsync(Store, "team"),
                0,
                rules => rules,
                default
            );
            await Store.Mover.MoveAsync(Name("team"), Name("fast/team"));
            Assert.Null(await Store.Shares.FindAsync(left, default));
            Assert.NotNull(await Store.Shares.FindAsync(ShareRecord.Find(Store.Client.Map!, left.Volume)!, default));
        });

    [Fact]
    public void NoShareIsMadeWhileOlderGatewaysMayRun()
    {
        var world = new VolumeWorld(FormatLevel.Gateways);
        world.Run(async () =>
            Assert.Contains("upgrade", (await RefusalAsync(() => CreateAsync(world.Store, "team"))).Message)
        );
    }

    private static async Task<VolumeInfo> CreateAsync(VolumeStore store, string name) =>
        await new ShareCreation(store).CreateAsync(Name(name), ShareCreation.SmallestSize, null, null, null, default);

    private async Task<ulong> GenerationAsync(string name) => (await Store.GetAsync(Name(name))).ShareGeneration;

    private async Task SendAsync(string volume, string? from, string to, string target)
    {
        await Store.CreateSnapshotAsync(Name($"{volume}@{to}"));
        var stream = new MemoryStream();
        await new VolumeExport(Store).ExportChangesAsync(
            await Store.OpenAsync(Name($"{volume}@{to}")),
            from,
            0,
            stream,
            null,
            default
        );
        await Store.Import.ImportChangesAsync(Name(target), new MemoryStream(stream.ToArray()));
    }
}
