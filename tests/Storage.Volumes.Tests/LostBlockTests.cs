using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>What a block that is destroyed in all copies costs clones and encrypted volumes.</summary>
public sealed class LostBlockTests
{
    private const string CheapKey = """{"type":"pbkdf2","hash":"sha256","iterations":1000,"salt":"AAECAw=="}""";
    private const int Block = 4096;
    private const int Size = 16 * Block;
    private const int Lost = 5 * Block;
    private static readonly VolumeName s_image = new("pool", "image");
    private static readonly VolumeName s_golden = s_image with { Snapshot = "golden" };
    private static readonly VolumeName s_clone = new("pool", "clone");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly byte[] _data = new byte[Size];
    private readonly VolumeStore _store;
    private VolumeInfo _image = null!;
    private Volume _clone = null!;

    public LostBlockTests()
    {
        var random = new Random(5);
        random.NextBytes(_data);
        var client = new MortalClient(_cluster.NewClient(101), new ClusterAuthority(_cluster), int.MaxValue);
        _store = new VolumeStore(client, _cluster.Loop.TimeProvider, random, client);
        _cluster.WaitClean();
        Run(async () =>
        {
            _image = await _store.CreateAsync(s_image, Size, VolumeInfo.SmallestObjectOrder);
            Assert.Equal(ResultCode.Ok, await WriteAsync(await _store.OpenAsync(s_image), 0, Size));
            await _store.CreateSnapshotAsync(s_golden);
            await _store.Clones.CloneAsync(s_golden, s_clone);
            _clone = await _store.OpenAsync(s_clone);
        });
        _cluster.DestroyBlock(_image.DataObject(0), Lost);
        Run(async () => Assert.Equal(ResultCode.IoError, await _clone.ReadAsync(Lost, new byte[Block], default)));
        _cluster.WaitClean();
    }

    [Fact]
    public void TheNeighboursOfTheBlockCanBeReadAndWritten() =>
        Run(async () =>
        {
            await AssertReadsAsync(Lost - Block, Block);
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost + Block, 512));
            await AssertReadsAsync(Lost + Block, Block);
        });

    [Fact]
    public void ACloneThatHasWrittenTheBlockIsWhole() =>
        Run(async () =>
        {
            Assert.Equal(ResultCode.IoError, await WriteAsync(_clone, Lost, 512));
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost, Block));
            await AssertReadsAsync(0, Size);
            _data[Lost] ^= 1;
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost, 512));
            await AssertReadsAsync(0, Size);
        });

    [Fact]
    public void ACloneCanBeFlattenedOnceItHasWrittenTheBlock() =>
        Run(async () =>
        {
            await Assert.ThrowsAsync<ObjectOperationException>(() => _store.Flattener.FlattenAsync(s_clone).AsTask());
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost, Block));
            Assert.Null((await _store.Flattener.FlattenAsync(s_clone)).Parent);
            _clone = await _store.OpenAsync(s_clone);
            await AssertReadsAsync(0, Size);
        });

    [Fact]
    public void AFlatteningThatMeetsTheBlockNamesAllStepsThatLetItGoOn() =>
        Run(async () =>
        {
            VolumeName before = s_clone with { Snapshot = "before" };
            await _store.CreateSnapshotAsync(before);
            Assert.EndsWith(
                "write the lost bytes again, remove its snapshots, and repeat this command to go on",
                (await Assert.ThrowsAsync<ObjectOperationException>(FlattenAsync)).Message
            );
            _clone = await _store.OpenAsync(s_clone);
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost, Block));
            await Assert.ThrowsAsync<ObjectOperationException>(FlattenAsync);
            await _store.RemoveSnapshotAsync(before);
            Assert.Null((await FlattenAsync()).Parent);
            _clone = await _store.OpenAsync(s_clone);
            await AssertReadsAsync(0, Size);

            Task<VolumeInfo> FlattenAsync() => _store.Flattener.FlattenAsync(s_clone).AsTask();
        });

    [Fact]
    public void AllWhoLackTheBlockAreNamedAlsoAfterTheirRemoval() =>
        Run(async () =>
        {
            VolumeName before = s_clone with { Snapshot = "before" },
                grandchild = new("pool", "grandchild");
            await _store.CreateSnapshotAsync(before);
            await _store.Clones.CloneAsync(before, grandchild);
            Assert.Equal(ResultCode.Ok, await WriteAsync(_clone, Lost, Block));
            await _store.CreateSnapshotAsync(s_clone with { Snapshot = "after" });
            await _store.RemoveSnapshotAsync(s_golden);
            await _store.Trash.TrashAsync(grandchild, TimeSpan.FromDays(1));

            var readers = new List<(VolumeName, bool)>();
            await foreach (
                RangeReader reader in new RangeReaders(_store).ListAsync(
                    _image.Place,
                    (0, ObjectId.NoSnapshot),
                    Lost,
                    Lost + Block,
                    default
                )
            )
            {
                Assert.Equal((Lost, Lost + Block), (reader.From, reader.To));
                readers.Add((reader.Name, reader.IsRemoved));
            }

            Assert.Equal([(s_image, false), (s_golden, true), (before, false), (grandchild, true)], readers);
        });

    [Theory]
    [InlineData(0)]
    [InlineData(LuksHeader.CopyLength)]
    public void OneCopyOfAnEncryptionHeaderIsEnough(int lost)
    {
        var name = new VolumeName("pool", "secret");
        byte[] key = _data[..LuksHeader.KeyLength];
        LuksChange container = LuksHeader.Create(key, "secret"u8, LuksKeyCost.Read(JsonNode.Parse(CheapKey)!));
        VolumeInfo info = null!;
        Run(async () =>
            info = await _store.Containers.CreateEncryptedAsync(name, Size, VolumeInfo.DefaultObjectOrder, container)
        );
        _cluster.DestroyBlock(info.DataObject(0), lost);
        Run(async () =>
        {
            byte[] area = await LuksContainers.ReadContainerAsync(await _store.OpenAsync(name));
            Assert.Equal(key, LuksHeader.Read(area).TryUnlock("secret"u8, area));
        });
    }

    private async Task AssertReadsAsync(int offset, int length)
    {
        byte[] read = new byte[length];
        Assert.Equal(ResultCode.Ok, await _clone.ReadAsync(offset, read, default));
        Assert.Equal(_data[offset..(offset + length)], read);
    }

    private async Task<ResultCode> WriteAsync(Volume volume, int offset, int length)
    {
        PageBuffer buffer = new BufferPool().Rent(length);
        _data.AsSpan(offset, length).CopyTo(buffer.Span);
        ResultCode result = await volume.WriteAsync(offset, buffer.Slice(0, length));
        buffer.Release();
        return result;
    }

    private void Run(Func<Task> test) =>
        Assert.True(
            _cluster.Loop.Run(
                async () =>
                {
                    await test();
                    return true;
                },
                TimeSpan.FromHours(1)
            )
        );
}
