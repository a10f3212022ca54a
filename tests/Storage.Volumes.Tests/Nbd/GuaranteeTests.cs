using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.Numbers;

namespace Storage.Nbd.Tests;

/// <summary>Guarantees, on a cluster that serves 1000 operations a second in the order in which they come.</summary>
public sealed class GuaranteeTests
{
    private static readonly VolumeName s_promised = new("pool", "promised");
    private static readonly VolumeName s_greedy = new("pool", "greedy");

    private readonly GatewayWorld _world = new();
    private readonly Guarantees _guarantees;
    private TimeSpan _freeAt;

    public GuaranteeTests()
    {
        _guarantees = new Guarantees(_world.Store, OsdCluster.Pool);
        _world.Gate = async _ =>
        {
            _freeAt = (_freeAt > _world.Now ? _freeAt : _world.Now) + TimeSpan.FromMilliseconds(1);
            await _world.WaitAsync((_freeAt - _world.Now).TotalSeconds);
            return ResultCode.NotFound; // a hole; OSDs need not be asked
        };
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AGreedyNeighbourGivesWayAsFarAndAsLongAsItHasTo(bool atTheSameGateway) =>
        Run(async () =>
        {
            GatewayWorld.Gateway gateway = _world.NewGateway("nbd.0");
            VolumeSession promised = await gateway.OpenAsync(s_promised);
            VolumeSession greedy = await (atTheSameGateway ? gateway : _world.NewGateway("nbd.1")).OpenAsync(s_greedy);
            Assert.InRange((await BothAsync(2))[0], 1, 100);

            await _guarantees.PromiseAsync(s_promised, 400);
            await BothAsync(3);
            double[] rates = await BothAsync(10);
            Assert.InRange(rates[0], 360, 600);
            Assert.InRange(rates[1], 400, 640);

            if (!atTheSameGateway)
            {
                gateway.Kill();
            }

            await RateAsync(greedy, 64, 4);
            Assert.InRange(await RateAsync(greedy, 64, 2), 950, 1050);

            Task<double[]> BothAsync(int seconds) =>
                Task.WhenAll(RateAsync(promised, 4, seconds), RateAsync(greedy, 64, seconds));
        });

    [Fact]
    public void NoMoreIsPromisedThanThePoolCanDo() =>
        Run(async () =>
        {
            Task[] both =
            [
                _guarantees.PromiseAsync(s_promised, 400).AsTask(),
                _guarantees.PromiseAsync(s_greedy, 400).AsTask(),
            ];
            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() => Task.WhenAll(both));
            Assert.Contains("200 are left", refusal.Message, StringComparison.Ordinal);
            _ = Assert.Single(both, promise => promise.IsCompletedSuccessfully);

            (VolumeName winner, VolumeName loser) = both[0].IsFaulted ? (s_greedy, s_promised) : (s_promised, s_greedy);
            await _guarantees.PromiseAsync(winner, 200);
            await _guarantees.PromiseAsync(loser, 400);
            await _world.Store.RemoveAsync(winner);
            await _guarantees.PromiseAsync(loser, 600);
            Assert.Equal(600, (await _world.Store.GetAsync(loser)).GuaranteedOperations);
        });

    private async Task<double> RateAsync(VolumeSession guest, int depth, int seconds)
    {
        TimeSpan began = _world.Now;
        int done = 0;
        await Task.WhenAll(Enumerable.Range(0, depth).Select(_ => WorkAsync()));
        return done / (_world.Now - began).TotalSeconds;

        async Task WorkAsync()
        {
            while (_world.Now < began + TimeSpan.FromSeconds(seconds))
            {
                TimeSpan sent = _world.Now;
                await ReadAsync(guest.Volume, 0);
                // as a connection does
                guest.Count(VolumeOperation.Read, sizeof(long), ResultCode.Ok, _world.Now - sent);
                done++;
            }
        }
    }

    private void Run(Func<Task> test) =>
        _world.Run(async () =>
        {
            await _world.Store.CreateAsync(s_promised, 1 << 20);
            await _world.Store.CreateAsync(s_greedy, 1 << 20);
            await _guarantees.SetCapacityAsync(600);
            await test();
        });
}
