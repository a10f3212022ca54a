using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class TaskWatchTests
{
    private readonly VirtualLoop _loop = new();

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void TheFailureOfAWatchedTaskEndsTheLoop(int seconds) =>
        Assert.Throws<FormatException>(() => Run(() => FailAsync(new FormatException(), seconds).Watch()));

    [Fact]
    public void AHandlerTakesFailuresButNotTheEndOfItsWork()
    {
        Exception[] thrown = [new FormatException(), new OperationCanceledException(), new ObjectDisposedException("")];
        List<Exception> taken = [];

        Run(() => Array.ForEach(thrown, failure => FailAsync(failure, 1).Watch(taken.Add)));

        Assert.Equal(thrown[..1], taken);
    }

    private void Run(Action start)
    {
        _loop.Post(_ => start(), null);
        _loop.RunFor(TimeSpan.FromSeconds(2));
    }

    private async Task FailAsync(Exception failure, int seconds)
    {
        await Task.Delay(TimeSpan.FromSeconds(seconds), _loop.TimeProvider);
        throw failure;
    }
}
