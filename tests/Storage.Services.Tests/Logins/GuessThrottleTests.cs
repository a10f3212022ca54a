using System.Net;
using Storage.Daemons.Logins;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests.Logins;

public sealed class GuessThrottleTests
{
    private readonly SteppedClock _clock = new();

    [Fact]
    public void ANameHasFiveTriesFromAllAddressesAndThenTwoAMinute()
    {
        var throttle = new GuessThrottle(_clock);
        Assert.Equal(5, CountAllowed(i => throttle.Begin(new IPAddress(i)).At("anna")));
        _clock.Pass(60);
        Assert.Equal(2, CountAllowed(i => throttle.Begin(new IPAddress(i)).At("Anna")));
    }

    [Fact]
    public void ANetworkHasTwentyTriesForAllNames()
    {
        var throttle = new GuessThrottle(_clock);
        Assert.Equal(20, CountAllowed(i => throttle.Begin(IPAddress.Parse($"2001:db8::{i}")).At($"user{i}")));
    }

    [Fact]
    public void ARightTryCostsNothingAndForgivesNoWrongOne()
    {
        var throttle = new GuessThrottle(_clock);
        throttle.Begin(null).At("anna");
        for (int i = 0; i < 100; i++)
        {
            throttle.Begin(null).At("anna").Forgive();
        }

        Assert.Equal(4, CountAllowed(_ => throttle.Begin(null).At("anna")));
    }

    private static int CountAllowed(Func<int, PasswordGuess> guess) =>
        Enumerable.Range(1, 100).Count(i => !guess(i).IsThrottled);
}
