using Google.Protobuf;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

public sealed class RangeServiceTests
{
    private const int Block = 4096;
    private const long GiB = 1L << 30;
    private static readonly Caller s_self = Caller.Self;
    private readonly VolumeWorld _world = new();

    private ClusterServices Services => field ??= _world.NewServices();

    [Fact]
    public void AClonesRangesIncludeItsParentsAndItsChangesDoNot() =>
        _world.Run(async () =>
        {
            await Services.Volumes.CreateAsync(new() { Volume = "pool/a", Size = 3 * GiB }, s_self, default);
            await WriteAsync("a", 0, GiB + Block);
            await SnapshotAsync("pool/a@s");
            await Services.Clones.CreateAsync(new() { Snapshot = "pool/a@s", Volume = "fast/b" }, s_self, default);
            await SnapshotAsync("fast/b@one");
            await WriteAsync("fast/b", 2 * GiB);
            await SnapshotAsync("fast/b@two");
            await WriteAsync("fast/b", 8 * Block);

            Assert.Equal([0, GiB + Block, 2 * GiB], await BlocksAsync(Allocated("fast/b@two")));
            Assert.Equal([2 * GiB], await BlocksAsync(Changed("fast/b@two", "one")));
            Assert.Equal([8 * Block], await BlocksAsync(Changed("fast/b", "two")));
            RangeBatch first = await Allocated("fast/b@two").FirstAsync();
            Assert.Equal([GiB + Block, 2 * GiB], await BlocksAsync(Allocated("fast/b@two", first.NextOffset)));
            Assert.Empty(await BlocksAsync(Allocated("fast/b@two", 3 * GiB)));

            await FailsAsync(ErrorCode.Invalid, BlocksAsync(Changed("fast/b@one", "two")));
            await FailsAsync(ErrorCode.Invalid, BlocksAsync(Changed("fast/b@one", "")));
            await FailsAsync(ErrorCode.Invalid, BlocksAsync(Allocated("fast/b", -1)));
            await FailsAsync(ErrorCode.Invalid, BlocksAsync(Allocated("fast/b", long.MaxValue)));
        });

    [Fact]
    public void DataThatWasCutOffCountsAsChanged() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            await WriteAsync("a", 40 * Block);
            await SnapshotAsync("pool/a@s");
            await Services.Clones.CreateAsync(new() { Snapshot = "pool/a@s", Volume = "pool/b" }, s_self, default);
            await SnapshotAsync("pool/b@s");
            foreach (string name in (string[])["pool/a", "pool/b"])
            {
                foreach (long size in (long[])[Block, 64 * Block])
                {
                    await Services.Volumes.ResizeAsync(
                        new()
                        {
                            Volume = name,
                            Size = size,
                            AllowShrink = true,
                        },
                        s_self,
                        default
                    );
                }

                Assert.Equal([0], await BlocksAsync(Allocated(name)));
                Assert.Contains(40 * Block, await BlocksAsync(Changed(name, "s")));
            }
        });

    [Fact]
    public void AStreamFailsIfItsSnapshotIsRemovedMeanwhile() =>
        _world.Run(async () =>
        {
            await Services.Volumes.CreateAsync(new() { Volume = "pool/a", Size = 2 * GiB }, s_self, default);
            await WriteAsync("a", 0);
            await SnapshotAsync("pool/a@s");
            await using IAsyncEnumerator<RangeBatch> stream = Allocated("pool/a@s").GetAsyncEnumerator();
            Assert.True(await stream.MoveNextAsync());
            await Services.Snapshots.RemoveAsync(new() { Snapshot = "pool/a@s" }, s_self, default);
            await FailsAsync(ErrorCode.NotFound, stream.MoveNextAsync().AsTask());
        });

    [Fact]
    public void AnEncryptedVolumeShowsTheGuestsOffsetsAndIsTheSameOnlyWithItsPassphrase() =>
        _world.Run(async () =>
        {
            var request = new CreateVolumeRequest
            {
                Volume = "pool/a",
                Size = 1 << 20,
                Passphrase = ByteString.CopyFromUtf8("right"),
                Metadata = { ["k"] = "v" },
            };
            Volume made = await Services.Volumes.CreateAsync(request, s_self, default);
            Assert.Equal(made.Id, (await Services.Volumes.CreateAsync(request, s_self, default)).Id);
            request.Passphrase = ByteString.CopyFromUtf8("wrong");
            await FailsAsync(ErrorCode.Exists, Services.Volumes.CreateAsync(request, s_self, default));
            request.ClearPassphrase();
            await FailsAsync(ErrorCode.Exists, Services.Volumes.CreateAsync(request, s_self, default));

            await SnapshotAsync("pool/a@s");
            await WriteAsync("a", (await _world.Store.GetAsync(VolumeWorld.Name("a"))).DataOffset + Block);
            Assert.Equal([Block], await BlocksAsync(Allocated("pool/a")));
            Assert.Equal([Block], await BlocksAsync(Changed("pool/a", "s")));
        });

    // The offsets of the blocks that the ranges touch.
    private static async Task<List<long>> BlocksAsync(IAsyncEnumerable<RangeBatch> stream)
    {
        List<RangeBatch> batches = await stream.ToListAsync();
        Assert.Equal(batches[^1].Size, batches[^1].NextOffset);
        return
        [
            .. batches
                .SelectMany(batch => batch.Ranges)
                .SelectMany(range =>
                    Enumerable.Sequence(range.Offset & -Block, range.Offset + range.Length - 1, Block)
                ),
        ];
    }

    private IAsyncEnumerable<RangeBatch> Allocated(string volume, long offset = 0) =>
        Services.Ranges.ListAllocatedAsync(new() { Volume = volume, Offset = offset }, s_self, default);

    private IAsyncEnumerable<RangeBatch> Changed(string volume, string since) =>
        Services.Ranges.ListChangedAsync(new() { Volume = volume, Since = since }, s_self, default);

    private Task<Volume> SnapshotAsync(string name) =>
        Services.Snapshots.CreateAsync(new() { Snapshot = name }, s_self, default);

    private async Task WriteAsync(string name, params long[] offsets)
    {
        foreach (long offset in offsets)
        {
            Assert.Equal(
                ResultCode.Ok,
                await Numbers.WriteAsync(await _world.Store.OpenAsync(VolumeWorld.Name(name)), offset, 7)
            );
        }
    }
}
