using Storage.Invariants;
using Storage.Reactor;
using Xunit;

namespace Storage.Reactor.Tests;

/// <summary>Calls from other threads to a loop.</summary>
public sealed class LoopCallsTests
{
    [Fact]
    public async Task FunctionsRunOnTheLoopAndCallersContinueElsewhere()
    {
        using var thread = new LoopThread("calls", _ => { });

        bool onLoop = await thread.Calls.InvokeAsync(async () =>
        {
            await Task.Yield();
            return thread.Loop.IsCurrent;
        });

        Assert.True(onLoop);
        Assert.False(thread.Loop.IsCurrent);
    }

    [Fact]
    public async Task WhatAFunctionThrowsIsTheCallersAndTheLoopGoesOn()
    {
        using var thread = new LoopThread("calls", _ => { });

        await Assert.ThrowsAsync<FormatException>(async () =>
            await thread.Calls.InvokeAsync<int>(() => throw new FormatException())
        );
        Assert.Equal(5, await thread.Calls.InvokeAsync(() => ValueTask.FromResult(5)));
    }

    [Fact]
    public async Task NoCallIsLeftWaitingWhenTheLoopEnds()
    {
        var thread = new LoopThread("calls", _ => { });
        Task<int> underWay = thread.InvokeAsync(() => new TaskCompletionSource<int>().Task);
        await thread.InvokeAsync(() => { });

        thread.Dispose();

        await Assert.ThrowsAsync<ObjectDisposedException>(() => underWay);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => thread.InvokeAsync(() => { }));
    }

    [Fact]
    public async Task ABugEndsTheLoopAndEveryCall()
    {
        var failed = new TaskCompletionSource<Exception>();
        using var thread = new LoopThread("calls", failed.SetResult);
        Task<int> underWay = thread.InvokeAsync(() => new TaskCompletionSource<int>().Task);

        Task bug = thread.InvokeAsync(() => Invariant.Divert(_ => { }, Fail));

        await Assert.ThrowsAsync<IOException>(() => bug);
        await Assert.ThrowsAsync<IOException>(() => underWay);
        await Assert.ThrowsAsync<IOException>(() => thread.InvokeAsync(() => { }));
        Assert.IsType<InvariantException>(await failed.Task);

        static int Fail()
        {
            Invariant.Fail("a planted one");
            return 0;
        }
    }
}
