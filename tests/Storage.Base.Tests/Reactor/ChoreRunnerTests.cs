using Storage.Invariants;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class ChoreRunnerTests : IDisposable
{
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);

    private readonly VirtualLoop _loop = new();
    private readonly CancellationTokenSource _ending = new();
    private readonly List<string> _log = [];
    private readonly ChoreRunner _chores;
    private int _rounds;

    public ChoreRunnerTests() => _chores = new(_loop.TimeProvider, (line, _) => _log.Add(line));

    public void Dispose() => _ending.Dispose();

    [Fact]
    public void AChoreThatKeepsFailingIsReportedOnceAndNamedUntilItSucceeds()
    {
        Start(() => _rounds <= 7 ? throw new IOException("no room") : Task.CompletedTask);

        _loop.RunFor(5.5 * s_minute);
        Assert.Empty(_chores.Failing);
        _loop.RunFor(2 * s_minute);
        Assert.Equal(["the census has failed 7 times in 6m 0s: no room"], _chores.Failing);
        _loop.RunFor(s_minute);
        Assert.Empty(_chores.Failing);
        Assert.Equal(["the census has failed, and is tried again in 1m 0s: no room"], _log);
    }

    [Fact]
    public void ARoundSurvivesAPartThatFailsAndAPartThatHasVanishedIsForgotten()
    {
        int done = 0;
        Start(async () =>
        {
            if (_rounds <= 10)
            {
                await _chores.TryAsync("bucket a", _ending.Token, () => throw new FormatException("damaged"));
            }

            done++;
        });

        _loop.RunFor(10.5 * s_minute);
        Assert.Equal(10, done);
        Assert.Equal(["bucket a has failed 10 times in 9m 0s: damaged"], _chores.Failing);
        _loop.RunFor(10 * s_minute);
        Assert.Empty(_chores.Failing);
    }

    [Fact]
    public void OnlyItsOwnCancellationEndsAChore()
    {
        Task chore = Start(async () =>
        {
            await Task.Delay(s_minute, _loop.TimeProvider, CancellationToken.None);
            throw _rounds == 1 ? new TaskCanceledException() : new ObjectDisposedException("client");
        });

        _loop.RunFor(3.5 * s_minute);
        Assert.Equal((2, false), (_rounds, chore.IsCompleted));
        _loop.Post(_ => _ending.Cancel(), null);
        _loop.RunFor(5 * s_minute);
        Assert.Equal((2, true), (_rounds, chore.IsCompletedSuccessfully));
        Assert.Single(_log);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void AFailedAssertionEndsAChoreHoweverItIsWrapped(int wrapping)
    {
        var broken = new InvariantException("one owner");
        Exception[] forms =
        [
            broken,
            new IOException("failed", broken),
            new AggregateException(new IOException(), broken),
        ];
        Task chore = Start(() => _chores.TryAsync("bucket a", _ending.Token, () => throw forms[wrapping]));

        _loop.RunFor(TimeSpan.FromDays(1));

        Assert.Equal(1, _rounds);
        Assert.Same(forms[wrapping], chore.Exception?.InnerException);
        Assert.StartsWith("the census has ended", Assert.Single(_chores.Failing), StringComparison.Ordinal);
    }

    private Task Start(Func<Task> round)
    {
        return _loop.Invoke(() => _chores.RepeatAsync("the census", s_minute, CountAsync, _ending.Token));

        Task CountAsync()
        {
            _rounds++;
            return round();
        }
    }
}
