using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class ListenAddressesTests
{
    [Theory]
    [InlineData("127.0.0.1", false)]
    [InlineData("0.0.0.0", false)]
    [InlineData("203.0.113.77", true)] // reserved for documentation; the test only tries to bind it
    public void AnAddressIsMissingIfNothingCanBeBoundToIt(string host, bool isMissing) =>
        Assert.Equal(isMissing, ListenAddresses.IsMissing(host));

    [Fact]
    public async Task ADaemonWaitsUntilItsAddressComesOrItIsStopped()
    {
        bool isLate = true;
        using var stop = new CancellationTokenSource();
        Task late = ListenAddresses.AwaitAsync(["a", "b"], host => host == "b" && isLate, NullLogger.Instance, default);
        Task never = ListenAddresses.AwaitAsync(["c"], _ => true, NullLogger.Instance, stop.Token);
        Assert.False(late.IsCompleted);

        isLate = false;
        await late.WaitAsync(TimeSpan.FromSeconds(30));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => never);
    }
}
