using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Cluster;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Records;
using Storage.MappedVolumes.Servers;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Ublk;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Targets.Tests.Mapping;

/// <summary>A map's server between a played ublk driver and real OSDs, in virtual time.</summary>
public sealed class UblkQueueTests
{
    private const int Size = 4 * ObjectBytes;
    private const int InputOutputError = -5;

    private readonly VolumeWorld _world = new();
    private readonly Random _random = new(7);

    [Fact]
    public void TheStructuresHaveTheKernelsSizes() =>
        Assert.Equal(
            (24, 16, 32, 64),
            (
                Unsafe.SizeOf<UblkDescriptor>(),
                Unsafe.SizeOf<UblkIoArgument>(),
                Unsafe.SizeOf<UblkControlArgument>(),
                Unsafe.SizeOf<UblkDeviceInfo>()
            )
        );

    [Fact]
    public void MoreRequestsThanTagsLeaveTheVolumeLikeItsModel() =>
        _world.Run(async () =>
        {
            const int Lane = Size / 5 / 512 * 512; // so requests cross the ends of objects
            (FakeUblkDriver kernel, _, _) = await ServeAsync(await CreateAsync());
            byte[] model = new byte[Size];
            await Task.WhenAll(Enumerable.Range(0, 5).Select(lane => WorkAsync(lane * Lane)));
            Assert.Equal(model, await ReadAsync(kernel, 0, Size));

            async Task WorkAsync(int start)
            {
                for (int step = 0; step < 40; step++)
                {
                    int offset = start + (512 * _random.Next(Lane / 512));
                    int length = 512 * _random.Next(1, ((start + Lane - offset) / 512) + 1);
                    uint flags = _random.Next(2) == 0 ? 0 : UblkDescriptor.ForceUnitAccess | UblkDescriptor.NoUnmap;
                    if (_random.Next(3) > 0)
                    {
                        byte[] data = Noise(length);
                        Assert.Equal(length, await kernel.SendAsync(UblkOperation.Write, offset, length, data, flags));
                        data.CopyTo(model, offset);
                    }
                    else
                    {
                        Assert.Equal(0, await kernel.SendAsync(UblkOperation.WriteZeroes, offset, length, null, flags));
                        Array.Clear(model, offset, length);
                    }

                    Assert.Equal(model[start..(start + Lane)], await ReadAsync(kernel, start, Lane));
                }
            }
        });

    [Fact]
    public void ADiscardFreesItsRangeAndWhatIsWrongGetsAnError() =>
        _world.Run(async () =>
        {
            (FakeUblkDriver kernel, UblkQueue queue, _) = await ServeAsync(await CreateAsync());
            await kernel.SendAsync(UblkOperation.Write, 0, ObjectBytes, Noise(ObjectBytes));
            Assert.Equal(0, await kernel.SendAsync(UblkOperation.Discard, 0, ObjectBytes));
            Assert.Equal(0, await kernel.SendAsync(UblkOperation.Flush, 0, 0));
            Assert.Equal(new byte[ObjectBytes], await ReadAsync(kernel, 0, ObjectBytes));
            Assert.Equal(InputOutputError, await kernel.SendAsync(UblkOperation.Read, Size, 512, new byte[512]));
            Assert.Equal(-95, await kernel.SendAsync((UblkOperation)13, 0, 512));
            Assert.False(queue.WasAborted);
            kernel.Abort();
            Assert.True(queue.WasAborted);
        });

    [Fact]
    public void AServerThatEndsAnswersWhatItHasBegunAndLeavesTheRestToTheNext() =>
        _world.Run(async () =>
        {
            (FakeUblkDriver kernel, UblkQueue queue, _) = await ServeAsync(await CreateAsync());
            await ReadAsync(kernel, 0, 512);
            Task<int> begun = kernel.SendAsync(UblkOperation.WriteZeroes, 0, 512);
            Task drained = queue.DrainAsync();
            Task<int> late = kernel.SendAsync(UblkOperation.Write, 512, 512, Noise(512));
            Assert.False(drained.IsCompleted);
            await drained;
            Assert.Equal(0, await begun);
            await PauseAsync();
            Assert.False(late.IsCompleted);
        });

    [Fact]
    public void AServerThatEndsLeavesWhatTheLimitsHoldBackToTheNextAndStaysListed() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.Store.Settings.ChangeLimitsAsync(
                Name("disk"),
                limits => limits.With(LimitKind.WriteOperations, new(1)),
                default
            );
            (FakeUblkDriver kernel, UblkQueue queue, ServedVolume volume) = await ServeAsync(record);
            Task<int>[] writes =
            [
                .. Enumerable.Range(0, 3).Select(_ => kernel.SendAsync(UblkOperation.Write, 0, 512, Noise(512))),
            ];
            await Task.Delay(TimeSpan.FromMilliseconds(100), _world.Store.Time);
            Assert.True(volume.Session.IsHoldingBack);
            Task drained = queue.DrainAsync();
            volume.Close(comesBack: true);
            await drained;
            await volume.Core.WhenIdleAsync();
            await PauseAsync();
            Assert.All(writes.Where(write => write.IsCompleted), write => Assert.Equal(512, write.Result));
            Assert.False(writes[^1].IsCompleted);
            Assert.Equal(
                ClientKinds.Mapping,
                Assert.Single((await _world.Store.GetAsync(Name("disk"))).Openers.All).Kinds
            );
        });

    [Fact]
    public void AServerThatEndsForGoodLeavesTheVolumeUnused() =>
        _world.Run(async () =>
        {
            (_, _, ServedVolume volume) = await ServeAsync(await CreateAsync());
            volume.Close(comesBack: false);
            await volume.Core.WhenIdleAsync();
            Assert.Empty((await _world.Store.GetAsync(Name("disk"))).Openers.All);
        });

    [Fact]
    public void ANewServerFindsTheRenamedVolumeAndFencesTheOldServerAtOnce() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.Store.RenameAsync(Name("disk"), Name("renamed"));
            await _world.CreateAsync("disk", 77);
            (FakeUblkDriver old, _, ServedVolume first) = await ServeAsync(record);
            await old.SendAsync(UblkOperation.Write, 0, 512, Noise(512));
            (FakeUblkDriver kernel, _, _) = await ServeAsync(record);
            byte[] data = Noise(512);
            Assert.Equal(512, await kernel.SendAsync(UblkOperation.Write, 0, 512, data));

            Assert.Equal(InputOutputError, await old.SendAsync(UblkOperation.Write, 0, 512, Noise(512)));
            Assert.Contains("fenced", first.Failure, StringComparison.Ordinal);
            Assert.Equal(data, await ReadAsync(kernel, 0, 512));
            Assert.Equal(77, await _world.ReadAsync("disk"));
        });

    [Theory]
    [InlineData("nothing")]
    [InlineData("rollback")]
    [InlineData("writer")]
    [InlineData("second loss")]
    public void AfterItsHeaderWasRestoredAMapGoesOnUnlessSomethingHasHappenedMeanwhile(string meanwhile) =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.Store.CreateSnapshotAsync(Name("disk@s"));
            await _world.Store.RollBackAsync(Name("disk@s")); // an earlier command does not count
            var arrival = new TaskCompletionSource();
            bool isSlow = false;
            (FakeUblkDriver old, _, ServedVolume first) = await ServeAsync(
                record,
                _world.NewStore(
                    before: (name, _) =>
                        isSlow && VolumeObjects.TryParseData(name, out ulong _) ? arrival.Task : Task.CompletedTask
                )
            );
            await old.SendAsync(UblkOperation.Write, 0, 512, Noise(512));
            isSlow = true;
            Task<int> late = old.SendAsync(UblkOperation.Write, 0, 512, Noise(512));
            await LoseHeaderAsync();
            while (first.Failure is null)
            {
                await PauseAsync();
            }

            Task<int> later = old.SendAsync(UblkOperation.Read, 0, 512, new byte[512]);
            ulong restoration = Assert.NotNull(await first.TryLeaveRestoredHeaderAsync(default));
            Assert.Null(first.Failure);
            first.Close(comesBack: true);
            await (
                meanwhile switch
                {
                    "rollback" => _world.Store.RollBackAsync(Name("disk@s")).AsTask(),
                    "writer" => WriteElsewhereAsync(record),
                    "second loss" => LoseHeaderAsync(),
                    _ => Task.CompletedTask,
                }
            );

            (FakeUblkDriver kernel, _, ServedVolume next) = await ServeAsync(record);
            if (meanwhile != "nothing")
            {
                await Assert.ThrowsAsync<MapException>(() => next.ExpectUntouchedAsync(restoration, default));
                return;
            }

            await next.ExpectUntouchedAsync(restoration, default);
            byte[] data = Noise(512);
            Assert.Equal(512, await kernel.SendAsync(UblkOperation.Write, 0, 512, data));
            arrival.SetResult();
            await PauseAsync();
            Assert.Equal(data, await ReadAsync(kernel, 0, 512));
            Assert.False(late.IsCompleted || later.IsCompleted); // the kernel keeps them, and has seen no error
        });

    [Fact]
    public void AMapThatWasSilentWhileAnotherMachineWroteFailsAndSaysWhy() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            var thaw = new TaskCompletionSource();
            bool isFrozen = false;
            (FakeUblkDriver kernel, _, ServedVolume volume) = await ServeAsync(
                record,
                _world.NewStore(before: (_, _) => isFrozen ? thaw.Task : Task.CompletedTask, times: new())
            );
            await ReadAsync(kernel, 0, 512);
            isFrozen = true;
            await Task.Delay(TimeSpan.FromSeconds(10), _world.Store.Time);
            (FakeUblkDriver other, byte[] data) = await WriteElsewhereAsync(record);
            thaw.SetResult();
            _ = kernel.SendAsync(UblkOperation.Write, 0, 512, Noise(512));
            while (volume.Failure is null)
            {
                await PauseAsync();
            }

            Assert.Null(await volume.TryLeaveRestoredHeaderAsync(default));
            Assert.Equal(
                "another machine has written to volume pool/disk while this one did not answer: unmount and unmap it, "
                    + "and map it again",
                volume.Failure
            );
            Assert.Equal(data, await ReadAsync(other, 0, 512));
        });

    [Fact]
    public void EverySessionOfASnapshotsServerReadsTheSnapshot() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.Store.CreateSnapshotAsync(Name("disk@one"));
            ulong id = (await _world.Store.ListSnapshotsAsync(Name("disk"))).Single().Id;
            (_, _, ServedVolume volume) = await ServeAsync(record with { Volume = "pool/disk@one", SnapshotId = id });
            using (Gateway.VolumeSession other = await volume.OpenAsync("any", new("kernel", []), default))
            {
                Assert.Equal((id, true), (other.Info.Snapshot!.Id, volume.HasOtherSessions));
            }

            Assert.False(volume.HasOtherSessions);
            await Assert.ThrowsAsync<MapException>(() =>
                ServeAsync(record with { Volume = "pool/disk@one", SnapshotId = id + 1 })
            );
        });

    [Fact]
    public void AServerRefusesAnotherVolumeOfItsName() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.RemoveAsync("disk");
            await _world.CreateAsync("disk", 77);
            MapException refusal = await Assert.ThrowsAsync<MapException>(() => ServeAsync(record));
            Assert.Contains("was removed", refusal.Message, StringComparison.Ordinal);
        });

    [Fact]
    public void AFailedMapAnswersEveryRequestWithAnError() =>
        _world.Run(async () =>
        {
            var kernel = new FakeUblkDriver(_world.Cluster.Loop, 1);
            _ = new UblkQueue(_world.Cluster.Loop, kernel, null);
            Assert.Equal(InputOutputError, await kernel.SendAsync(UblkOperation.Write, 0, 512, Noise(512)));
            Assert.Equal(InputOutputError, await kernel.SendAsync(UblkOperation.Read, 0, 512, new byte[512]));
        });

    private static async Task<byte[]> ReadAsync(FakeUblkDriver kernel, int offset, int length)
    {
        byte[] data = new byte[length];
        Array.Fill(data, (byte)0xEE);
        Assert.Equal(length, await kernel.SendAsync(UblkOperation.Read, offset, length, data));
        return data;
    }

    private async Task LoseHeaderAsync()
    {
        VolumeInfo info = await _world.Store.GetAsync(Name("disk"));
        var remove = new ObjectOperation().Add(OperationCode.Remove);
        Assert.Equal(
            ResultCode.Ok,
            await _world.Cluster.Client.TryRunAsync(info.PoolId, info.HeaderObject, remove, default)
        );
    }

    private async Task<(FakeUblkDriver Kernel, byte[] Data)> WriteElsewhereAsync(MapRecord record)
    {
        (FakeUblkDriver kernel, _, _) = await ServeAsync(
            record with
            {
                GatewayName = "map at other",
            },
            _world.NewStore(times: new())
        );
        byte[] data = Noise(512);
        Assert.Equal(512, await kernel.SendAsync(UblkOperation.Write, 0, 512, data));
        return (kernel, data);
    }

    private Task PauseAsync() => Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);

    private byte[] Noise(int length)
    {
        byte[] data = new byte[length];
        _random.NextBytes(data);
        return data;
    }

    private async Task<MapRecord> CreateAsync()
    {
        VolumeInfo info = await _world.Store.CreateAsync(Name("disk"), Size, VolumeInfo.SmallestObjectOrder);
        return new MapRecord
        {
            ClusterFolder = "",
            Volume = info.Name.ToString(),
            Uuid = info.Uuid,
            BlockSize = 512,
            NodeNames = ["node"],
            GatewayName = "map at node",
        };
    }

    private async Task<(FakeUblkDriver Kernel, UblkQueue Queue, ServedVolume Volume)> ServeAsync(
        MapRecord record,
        VolumeStore? store = null
    )
    {
        ServedVolume volume = await ServedVolume.OpenAsync(store ?? _world.NewStore(), record, null, null, default);
        var kernel = new FakeUblkDriver(_world.Cluster.Loop, depth: 3);
        return (kernel, new UblkQueue(_world.Cluster.Loop, kernel, volume.Session), volume);
    }
}
