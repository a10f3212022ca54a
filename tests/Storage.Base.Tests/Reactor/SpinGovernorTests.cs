using System.Text;
using Storage.Tests.Kit.Reactor;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class SpinGovernorTests
{
    private TimeSpan _now;
    private int? _running = 1;
    private int _looks;

    [Theory]
    [InlineData(40, 1, true)]
    [InlineData(40, 8, true)]
    [InlineData(40, 9, false)]
    [InlineData(40, null, false)]
    [InlineData(400, 1, false)]
    public void A_loop_spins_while_its_waits_are_short_and_half_of_the_processors_are_free(
        int waitMicroseconds,
        int? running,
        bool spins
    )
    {
        _running = running;
        SpinGovernor governor = NewGovernor();

        Wait(governor, waitMicroseconds, forMilliseconds: 30);

        Assert.Equal(spins, governor.Spins);
    }

    [Fact]
    public void It_stops_when_the_machine_gets_busy_and_after_one_long_wait()
    {
        SpinGovernor governor = NewGovernor();
        Wait(governor, 40, forMilliseconds: 30);

        _running = 12;
        Wait(governor, 40, forMilliseconds: 11);
        Assert.False(governor.Spins);

        _running = 2;
        Wait(governor, 40, forMilliseconds: 15);
        Assert.True(governor.Spins);

        Wait(governor, 50_000, forMilliseconds: 1);
        Assert.False(governor.Spins);
    }

    [Fact]
    public void An_idle_loop_never_looks_at_the_machine()
    {
        Wait(NewGovernor(), 5000, forMilliseconds: 1000);

        Assert.Equal(0, _looks);
    }

    [Fact]
    public void A_real_loop_takes_work_while_it_spins()
    {
        var options = new ReactorOptions
        {
            Engine = LoopEngine.IoUring,
            AlwaysSpins = false,
            Spin = TimeSpan.FromMilliseconds(5),
            Machine = (16, () => 1),
        };
        using var fixture = new LoopFixture(options);

        Assert.True(
            SpinWait.SpinUntil(
                () =>
                {
                    for (int i = 0; i < 100; i++)
                    {
                        fixture.Run(() => { });
                    }

                    return fixture.Loop.Statistics.Spins > 0;
                },
                TimeSpan.FromSeconds(60)
            )
        );
    }

    [Theory]
    [InlineData("0.20 0.18 0.12 3/80 11206\n", 3)]
    [InlineData("91.00 80.10 70.12 117/4080 11206\n", 117)]
    [InlineData("0.00 0.00 0.00 0/0 0\n", null)] // a sandbox that makes the file up
    [InlineData("", null)]
    public void The_run_queue_is_read_from_the_load(string text, int? count) =>
        Assert.Equal(count, RunQueue.Parse(Encoding.ASCII.GetBytes(text)));

    private SpinGovernor NewGovernor() => new(TimeSpan.FromMicroseconds(100), 16, () =>
        {
            _looks++;
            return _running;
        });

    private void Wait(SpinGovernor governor, int microseconds, int forMilliseconds)
    {
        for (TimeSpan end = _now + TimeSpan.FromMilliseconds(forMilliseconds); _now < end; )
        {
            _now += TimeSpan.FromMicroseconds(microseconds);
            governor.OnWaited(TimeSpan.FromMicroseconds(microseconds), _now);
        }
    }
}
