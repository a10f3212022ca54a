using Storage.Gateway;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

[Trait("Length", "long")]
public sealed class ManyTargetsTests
{
    private const int Disks = 200;

    private readonly TargetWorld _world = new();

    [Theory]
    [InlineData(true, 2, 30, 3 * Disks)]
    [InlineData(false, 7, 50, Disks / 2)]
    public void Many_targets_fail_over_as_fast_as_one_and_without_a_storm_of_reads_and_calls(
        bool isKilled,
        int mostSeconds,
        int mostOperationsForEach,
        int mostCalls
    ) =>
        _world.Run(async () =>
        {
            var standby = new List<TargetSession>();
            for (int disk = 0; disk < Disks; disk++)
            {
                Target target = await _world.AddDiskAsync($"disk{disk}");
                await (await _world.A.OpenAsync(target)).FillAsync(0, 1);
                standby.Add(await _world.B.OpenAsync(target));
            }

            await _world.WaitAsync(1);
            (TimeSpan began, long before) = (_world.Now, _world.OperationsOf(_world.B));
            (isKilled ? (Action<TestGateway>)_world.Kill : _world.Freeze)(_world.A);
            TargetStatus[] outcomes = await Task.WhenAll(standby.Select(path => path.FillAsync(0, 2)));
            Assert.All(outcomes, status => Assert.Equal(TargetStatus.Ok, status));
            Assert.InRange((_world.Now - began).TotalSeconds, 0, mostSeconds);

            await _world.WaitAsync(2);
            Assert.InRange((_world.OperationsOf(_world.B) - before) / Disks, 0, mostOperationsForEach);
            Assert.InRange(_world.Calls, 0, mostCalls);
            Assert.All(standby, path => Assert.Equal(_world.B.PortalId, path.OptimizedPortal));
        });
}
