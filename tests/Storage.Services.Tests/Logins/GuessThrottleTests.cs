using System.Net;
using Storage.Daemons.Logins;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests.Logins;

public sealed class GuessThrottleTests
{
    private readonly SteppedClock _clock = new();
    private readonly GuessThrottle _throttle;

    // What the check of a password answers, and when.
    private readonly TaskCompletionSource<bool> _isRight = new();

    public GuessThrottleTests() => _throttle = new GuessThrottle(_clock);

    [Fact]
    public async Task ANameHasFiveTriesFromAllAddressesAndThenTwoAMinute()
    {
        _isRight.SetResult(false);
        Assert.Equal(5, await CountCheckedAsync(i => TryAsync(new IPAddress(i), "anna")));
        _clock.Pass(60);
        Assert.Equal(2, await CountCheckedAsync(i => TryAsync(new IPAddress(i), "Anna")));
    }

    [Fact]
    public async Task ANetworkHasTwentyTriesForAllNames()
    {
        _isRight.SetResult(false);
        Assert.Equal(20, await CountCheckedAsync(i => TryAsync(IPAddress.Parse($"2001:db8::{i}"), $"user{i}")));
    }

    [Fact]
    public async Task ARightTryCostsNothingAndForgivesNoWrongOne()
    {
        _isRight.SetResult(false);
        await TryAsync(null, "anna");
        Assert.Equal(100, await CountCheckedAsync(_ => TryAsync(null, "anna", Task.FromResult(true))));
        Assert.Equal(4, await CountCheckedAsync(_ => TryAsync(null, "anna")));
    }

    [Theory]
    [InlineData(true, 1, 100)]
    [InlineData(true, 100, 100)]
    [InlineData(false, 1, 5)]
    [InlineData(false, 100, 20)]
    public async Task TriesAtOnceAreRefusedOnlyForWrongOnes(bool areRight, int names, int expected)
    {
        Task<int> tries = CountCheckedAsync(i => TryAsync(null, $"user{i % names}"));
        _isRight.SetResult(areRight);
        Assert.Equal(expected, await tries);
    }

    [Fact]
    public async Task ATryThatIsGivenUpWhileItWaitsHoldsUpNoOther()
    {
        Task<int> tries = CountCheckedAsync(i => TryAsync(new IPAddress(i), "anna"));
        using var hangUp = new CancellationTokenSource();
        Task waiting = TryAsync(null, "anna", cancellation: hangUp.Token);
        await hangUp.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        _isRight.SetResult(false);
        Assert.Equal(5, await tries);
        Assert.Equal(19, await CountCheckedAsync(i => TryAsync(null, $"user{i}")));
    }

    private static async Task<int> CountCheckedAsync(Func<int, Task<bool>> tryOne) =>
        (await Task.WhenAll(Enumerable.Range(1, 100).Select(tryOne)).WaitAsync(TimeSpan.FromMinutes(1))).Count(
            wasChecked => wasChecked
        );

    // Whether the throttle has let the password be checked.
    private async Task<bool> TryAsync(
        IPAddress? address,
        string name,
        Task<bool>? isRight = null,
        CancellationToken cancellation = default
    )
    {
        try
        {
            return await _throttle.TryAsync(address, CheckAsync, cancellation);
        }
        catch (LoginFailedException e)
        {
            return e.Failure != LoginFailure.Throttled;
        }

        async Task<bool> CheckAsync(PasswordGuess guess)
        {
            await guess.CountForAsync(name);
            guess.Require();
            return await (isRight ?? _isRight.Task) ? true : throw LoginFailedException.WrongPassword(null);
        }
    }
}
