using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.Numbers;

namespace Storage.Nbd.Tests;

/// <summary>A volume's cache answers early, and never lets a guest believe in a write that is lost.</summary>
public sealed class VolumeCacheTests
{
    private const int Piece = 16 << 10;
    private const int Pieces = 256;
    private static readonly VolumeName s_disk = new("pool", "disk");

    private readonly GatewayWorld _world = new();
    private readonly GatewayWorld.Gateway _gateway;

    public VolumeCacheTests() => _gateway = _world.NewGateway("nbd.0");

    [Fact]
    public void WritesAreAnsweredEarlyOnlyForAGuestThatFlushes() =>
        Run(async guest =>
        {
            Assert.False(await AnswersEarlyAsync(guest));
            await guest.FlushAsync();
            Assert.True(await AnswersEarlyAsync(guest));
            await _world.Store.Settings.SetCacheAsync(s_disk, 0);
            await _world.WaitAsync(0.1);
            Assert.False(await AnswersEarlyAsync(guest));
        });

    [Fact]
    public void AGuestReadsWhatItWroteAndAFlushStoresItThoughWritesOvertakeEachOther() =>
        RunCached(async guest =>
        {
            var random = new Random(1);
            _world.Gate = async _ =>
            {
                await _world.WaitAsync(random.NextDouble() / 50);
                return ResultCode.Ok;
            };
            Volume stored = await _world.Store.OpenAsync(s_disk);
            var model = new long[12];
            for (int step = 1; step < 2000; step++)
            {
                int at = random.Next(model.Length);
                switch (random.Next(10))
                {
                    case < 6:
                        Assert.Equal(ResultCode.Ok, await WriteAsync(guest, at * Piece, model[at] = step));
                        break;
                    case 6:
                        model[at] = 0;
                        Assert.Equal(ResultCode.Ok, await guest.DiscardAsync(at * Piece, Piece));
                        break;
                    case 7:
                        Assert.Equal(ResultCode.Ok, await guest.FlushAsync());
                        Assert.Equal(model[at], await ReadAsync(stored, at * Piece));
                        break;
                    default:
                        Assert.Equal(model[at], await ReadAsync(guest, at * Piece));
                        break;
                }
            }

            await guest.FlushAsync();
            Assert.Equal(0, _gateway.Memory.Used);
        });

    [Fact]
    public void AFullClusterFailsFlushesUntilThereIsRoomAndLosesNothing() =>
        RunCached(async guest =>
        {
            _world.Gate = _ => Task.FromResult(ResultCode.NoSpace);
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 0, 7));
            Assert.Equal(ResultCode.NoSpace, await guest.FlushAsync());
            await _world.WaitAsync(10);
            Assert.Equal(ResultCode.NoSpace, await guest.FlushAsync());
            Assert.Equal(ResultCode.NoSpace, await WriteAsync(guest, Piece, 8));
            _world.Gate = null;
            Assert.Equal(ResultCode.Ok, await guest.FlushAsync());
            Assert.Equal(7, await ReadAsync(await _world.Store.OpenAsync(s_disk), 0));
        });

    [Theory]
    [InlineData("nbd.0", false)]
    [InlineData("nbd.0", true)]
    [InlineData("nbd.1", false)]
    public void AfterADeathWithUnflushedWritesNobodyIsServedUntilTheGuestIsStopped(string next, bool servesOthers) =>
        RunCached(async guest =>
        {
            await WriteAsync(guest, 0, 7);
            await guest.FlushAsync();
            _world.Gate = _ => new TaskCompletionSource<ResultCode>().Task;
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 0, 8));
            _gateway.Kill();
            _world.Gate = null;

            GatewayWorld.Gateway other = _world.NewGateway(next);
            if (servesOthers)
            {
                await _world.Store.CreateAsync(s_disk with { Name = "other" }, Piece);
                await other.OpenAsync(s_disk with { Name = "other" });
            }

            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() => other.OpenAsync(s_disk));
            Assert.Contains("--guest-stopped", refusal.Message, StringComparison.Ordinal);
            await _world.Store.Settings.ForgetUnflushedAsync(s_disk);
            Assert.Equal(7, await ReadAsync((await other.OpenAsync(s_disk)).Volume, 0));
        });

    [Fact]
    public void TheCacheOfAGatewayThatLivesIsNotGivenUp() =>
        RunCached(async guest =>
        {
            await WriteAsync(guest, 0, 7);
            await Assert.ThrowsAsync<VolumeException>(async () =>
                await _world.Store.Settings.ForgetUnflushedAsync(s_disk)
            );
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 0, 8));
            Assert.Equal(ResultCode.Ok, await guest.FlushAsync());
        });

    [Fact]
    public void ADeathWhileTheGuestRestsCostsNothing() =>
        RunCached(async guest =>
        {
            await WriteAsync(guest, 0, 7);
            await _world.WaitAsync(4);
            _gateway.Kill();
            Assert.Equal(7, await ReadAsync((await _world.NewGateway("nbd.0").OpenAsync(s_disk)).Volume, 0));
        });

    [Fact]
    public void ASecondGatewaySeesAllAcknowledgedWritesAndEndsTheCacheWhileItStays() =>
        RunCached(async guest =>
        {
            _world.Gate = async operation =>
            {
                await _world.WaitAsync(operation.IsWrite ? 3 : 0);
                return ResultCode.Ok;
            };
            await WriteAsync(guest, 0, 7);
            VolumeSession second = await _world.NewGateway("nbd.1").OpenAsync(s_disk);
            Assert.Equal(7, await ReadAsync(second.Volume, 0));
            _world.Gate = null;
            Assert.False(await AnswersEarlyAsync(guest));
            second.Dispose();
            Assert.True(await AnswersEarlyAsync(guest));
        });

    [Fact]
    public void ReadsInOrderCostFewOperationsAndSeeWhatIsWrittenAheadOfThem() =>
        RunCached(async guest =>
        {
            int reads = 0;
            _world.Gate = operation =>
            {
                reads += operation.IsWrite ? 0 : 1;
                return Task.FromResult(ResultCode.Ok);
            };
            var content = new byte[Piece];
            for (int at = 0; at < Pieces; at++)
            {
                if (at == 100)
                {
                    await WriteAsync(guest, 130 * Piece, 7);
                }

                var read = new VolumeRead();
                Assert.Equal(ResultCode.Ok, await guest.ReadAsync(at * Piece, Piece, read));
                read.CopyTo(content);
                read.Clear();
                Assert.Equal(at == 130 ? 7 : 0, content[0]);
            }

            Assert.InRange(reads, 1, Pieces / 3);
            await _world.WaitAsync(2);
            Assert.Equal(0, _gateway.Memory.Used);
        });

    // After a second of writes, in which the gateway may make up its mind.
    private async Task<bool> AnswersEarlyAsync(IVolume guest)
    {
        bool isEarly = false;
        for (int i = 0; i < 10; i++)
        {
            TimeSpan began = _world.Now;
            Assert.Equal(ResultCode.Ok, await WriteAsync(guest, 0, 0));
            isEarly = _world.Now == began;
            await _world.WaitAsync(0.1);
        }

        return isEarly;
    }

    private void RunCached(Func<IVolume, Task> test) =>
        Run(async guest =>
        {
            await guest.FlushAsync();
            Assert.True(await AnswersEarlyAsync(guest));
            await test(guest);
        });

    private void Run(Func<IVolume, Task> test) =>
        _world.Run(async () =>
        {
            await _world.Store.CreateAsync(s_disk, Pieces * Piece);
            await _world.Store.Settings.SetCacheAsync(s_disk, 1 << 20);
            await test((await _gateway.OpenAsync(s_disk)).Volume);
        });
}
