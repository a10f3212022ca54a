using System.Net.Sockets;
using Storage.Gateway;
using Storage.Nbd;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>Many connections share the memory for their requests.</summary>
public sealed class NbdMemoryTests
{
    private const uint Large = 32 << 20;

    [Fact]
    public void ALargeRequestWaitsForMemoryAndASmallOneDoesNot()
    {
        using var server = new NbdServerFixture(memory: RequestMemory.LeastBytes);
        using NbdPeer first = server.Connect().Begin("disk"),
            second = server.Connect().Begin("disk"),
            third = server.Connect().Begin("disk"),
            small = server.Connect().Begin("disk");
        first.Send(NbdPeer.Request(1, 0, 0, Large)); // and no payload yet
        second.Send(NbdPeer.Request(1, 0, 0, Large));
        Assert.True(
            SpinWait.SpinUntil(
                () => server.OnLoop(() => Task.FromResult(server.Server.Memory.Lent)) > Large,
                TimeSpan.FromSeconds(20)
            )
        );
        third.Send(NbdPeer.Request(0, 0, 0, Large));
        Assert.True(
            SpinWait.SpinUntil(
                () => server.OnLoop(() => Task.FromResult(server.Server.Memory.IsShort)),
                TimeSpan.FromSeconds(20)
            )
        );
        for (int i = 0; i < 100; i++)
        {
            Assert.Equal(0U, small.Do(i % 2, 0, 4096, 4096).Error);
        }

        Assert.True(server.OnLoop(() => Task.FromResult(server.Server.Memory.IsShort)));
        first.Send(new byte[Large]);
        Assert.Equal(0U, first.Answer().Error);
        Assert.Equal(0U, third.Answer().Error);
        second.Dispose(); // in the middle of its write
        first.Dispose();
        third.Dispose();
        small.Dispose();
        Assert.Equal(0, server.HeldWhenAllAreGone());
    }

    [Fact]
    public void WhoDoesNotReadWhatOptionsAreAnsweredIsNotListenedTo()
    {
        using var server = new NbdServerFixture();
        using NbdPeer peer = server.Connect();
        peer.Patience = TimeSpan.FromSeconds(1);
        byte[] options = [.. Enumerable.Repeat(NbdPeer.Option(4711, []), 4096).SelectMany(option => option)];
        int sent = 0;
        var blocked = Assert.Throws<SocketException>(() =>
        {
            for (; sent < 2000; sent++)
            {
                peer.Send(options);
            }
        });
        Assert.Equal(SocketError.TimedOut, blocked.SocketErrorCode);
    }

    [Fact]
    public void MemoryOfABusyTimeIsGivenBackThoughAGuestGoesOnALittle()
    {
        using var quiet = new SemaphoreSlim(0);
        using var server = new NbdServerFixture(onIdle: () => quiet.Release());
        using NbdPeer peer = server.Connect().Begin("disk");
        for (int i = 0; i < 4; i++)
        {
            Assert.Equal(0U, peer.Do(1, 0, 0, Large).Error);
        }

        Assert.True(
            SpinWait.SpinUntil(() => peer.Do(0, 0, 0, 4096).Error == 0 && quiet.Wait(5), TimeSpan.FromSeconds(20))
        );
    }

    [Fact]
    public void WhoStandsStillWhileOthersWaitIsLetGo()
    {
        using var server = new NbdServerFixture(
            new NbdOptions { StallTimeout = TimeSpan.FromMilliseconds(200) },
            RequestMemory.LeastBytes
        );
        using NbdPeer first = server.Connect().Begin("disk"),
            second = server.Connect().Begin("disk"),
            third = server.Connect().Begin("disk");
        first.Send(NbdPeer.Request(1, 0, 0, Large));
        second.Send(NbdPeer.Request(1, 0, 0, Large));
        Assert.True(
            SpinWait.SpinUntil(
                () => server.OnLoop(() => Task.FromResult(server.Server.Memory.Lent)) > Large,
                TimeSpan.FromSeconds(20)
            )
        );
        Assert.Equal(0U, third.Do(0, 0, 0, Large).Error);
        Assert.True(first.IsClosed());
        Assert.Contains(server.Problems, problem => problem.Contains("stands still", StringComparison.Ordinal));
    }
}
