using Storage.Reactor.Virtual;
using Storage.S3.Objects;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>The collector hurries before room runs out, and only then.</summary>
public sealed class CollectorUrgencyTests
{
    [Theory]
    [InlineData(16, 430, 53, true, true)] // 16 MiB are replaced every 3 s
    [InlineData(16, 1_000_000, 53, true, false)]
    [InlineData(1_000_000, 50_000, 0, true, true)]
    [InlineData(1_000_000, 50_000, 0, false, false)]
    public async Task ItHurriesWhileThereIsStillRoom(
        long storedMiB,
        long freeMiB,
        long stepMiB,
        bool writes,
        bool hurries
    )
    {
        var loop = new VirtualLoop();
        var options = new S3Options
        {
            ReadPoolFills = _ => Task.FromResult<IReadOnlyList<PoolFill>>([new(1, storedMiB << 20, freeMiB << 20)]),
        };
        var urgency = new CollectorUrgency(options, loop.TimeProvider);
        for (int poll = 0; poll < 2; poll++)
        {
            loop.RunFor(TimeSpan.FromSeconds(10));
            (storedMiB, freeMiB) = (storedMiB + stepMiB, freeMiB - stepMiB);
            await urgency.PollAsync(writes, default);
        }

        Assert.Equal((hurries, false), (urgency.IsUrgent, urgency.WasRefused));
        loop.RunFor(TimeSpan.FromMinutes(6));
        Assert.False(urgency.IsUrgent);
    }
}
