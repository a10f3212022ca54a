using Storage.Daemons.Monitors;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Observability.Tests;

/// <summary>One message's fate must not become another's.</summary>
public sealed class ReceiverQueueTests
{
    private readonly List<Notice> _notices = [];
    private readonly List<ulong> _taken = [],
        _givenUp = [];
    private readonly ReceiverQueue _queue;
    private int _tries;

    public ReceiverQueueTests() => _queue = new(_ => { }, (notice, _) => _givenUp.Add(notice.Sequence));

    [Theory]
    [InlineData(Blame.Message, 2)]
    [InlineData(Blame.Unclear, 20)]
    public async Task AMessageThatIsNeverTakenIsOvertakenAndThenGivenUp(Blame blame, int rounds)
    {
        Post("bad", "a", "b");

        await ServeAsync(2, notice => notice.Cause.Id == "bad" ? blame : null);
        Assert.Equal([2UL, 3], _taken);

        Assert.Null(await ServeAsync(rounds - 1, notice => notice.Cause.Id == "bad" ? blame : null));
        Assert.Equal([2UL, 3], _taken);
        Assert.Equal((1UL, 3UL), (Assert.Single(_givenUp), _queue.Served));
    }

    [Theory]
    [InlineData(Blame.Receiver)]
    [InlineData(Blame.Unclear)]
    [InlineData(Blame.Message)]
    public async Task AReceiverThatTakesNothingLosesNothingAndIsNotFlooded(Blame blame)
    {
        Post("a", "b", "a", "c", "b");

        Assert.Equal("no", await ServeAsync(100, _ => blame));
        Assert.InRange(_tries, 100, 200);
        Assert.Null(await ServeAsync(1, _ => null));

        Assert.Equal([1UL, 2, 3, 4, 5], _taken);
        Assert.Empty(_givenUp);
    }

    [Fact]
    public async Task AMessageBehindManyRefusedOnesGoesInTheNextRound()
    {
        Post("x1", "x2", "x3", "x4", "x5");
        await ServeAsync(10, _ => Blame.Message);
        Post("good");

        await ServeAsync(1, notice => notice.Cause.Id == "good" ? null : Blame.Message);

        Assert.Equal([6UL], _taken);
    }

    [Fact]
    public async Task ABeginningDoesNotArriveAfterItsEnd()
    {
        Post("a", "a");

        await ServeAsync(2, notice => notice.Sequence == 1 ? Blame.Unclear : null);
        await ServeAsync(1, _ => null);

        Assert.Equal((2UL, 1UL), (Assert.Single(_taken), Assert.Single(_givenUp)));
    }

    private void Post(params string[] causes)
    {
        foreach (string cause in causes)
        {
            _notices.Add(
                new Notice
                {
                    Sequence = (ulong)_notices.Count + 1,
                    Cause = new HealthCause { Id = cause },
                }
            );
        }
    }

    private async Task<string?> ServeAsync(int rounds, Func<Notice, Blame?> judge)
    {
        string? problem = null;
        for (int round = 0; round < rounds; round++)
        {
            problem = await _queue.ServeAsync(_notices.Where(notice => notice.Sequence > _queue.Served), Send);
        }

        return problem;

        Task<DeliveryFailure?> Send(Notice notice)
        {
            _tries++;
            DeliveryFailure? failure = judge(notice) is { } blame ? new("no", blame) : null;
            if (failure is null)
            {
                _taken.Add(notice.Sequence);
            }

            return Task.FromResult(failure);
        }
    }
}
