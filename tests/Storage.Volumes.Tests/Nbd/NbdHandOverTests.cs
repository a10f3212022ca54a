using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>A new program goes on with a server's sockets: its clients notice a pause at most.</summary>
public sealed class NbdHandOverTests : IDisposable
{
    private const int Read = 0,
        Write = 1;
    private static readonly byte[] s_block = [.. Enumerable.Range(0, 100_000).Select(i => (byte)(i * 7))];
    private readonly NbdServerFixture _server = new();

    public void Dispose() => _server.Dispose();

    [Fact]
    public void AClientGoesOnInTheMiddleOfARequest()
    {
        using NbdPeer peer = _server.Connect().Begin("disk");
        Assert.Equal(0U, Store(peer));
        byte[] request = NbdPeer.Request(Read, 0, 4096, (uint)s_block.Length);
        for (int sent = 0; sent < request.Length; sent += 9)
        {
            peer.Send(request[sent..Math.Min(sent + 9, request.Length)]);
            _server.Renew();
        }

        Assert.Equal(s_block, peer.Answer().Data[sizeof(ulong)..]); // after the offset
        Assert.Equal(12, peer.Do(7, 8, 0, 1 << 20).Data.Length); // block status is still agreed on
        using NbdPeer other = _server.Connect().Begin("disk");
        Assert.Equal(s_block, other.Do(Read, 0, 4096, (uint)s_block.Length).Data[sizeof(ulong)..]);
    }

    [Fact]
    public void AClientThatResetsItsConnectionMeanwhileIsNotTakenForALocalOne()
    {
        using NbdPeer peer = _server.Connect().Begin("disk");
        Assert.Equal(0U, Store(peer));
        _server.RenewAfter(peer.Reset);
        using NbdPeer next = _server.Connect().Begin("disk");
        Assert.All(_server.Initiators, initiator => Assert.Contains("127.0.0.1", initiator.Names));
    }

    [Fact]
    public async Task AWriteThatIsOnItsWayIsFinishedFirst()
    {
        using NbdPeer peer = _server.Connect().Begin("disk", extended: true);
        using NbdPeer writer = _server.Connect().Begin("disk");
        byte[] write = NbdPeer.Request(Write, 0, 4096, (uint)s_block.Length, payload: s_block);
        writer.Send(write[..50_000]);
        Task renewal = Task.Run(_server.Renew);
        Assert.NotSame(renewal, await Task.WhenAny(renewal, Task.Delay(300)));
        writer.Send(write[50_000..]);
        Assert.Equal(0U, writer.Answer().Error);
        await renewal.WaitAsync(TimeSpan.FromSeconds(20));
        Assert.Equal(s_block, peer.DoExtended(Read, 0, 4096, s_block.Length).Data[sizeof(ulong)..]);
        Assert.Equal(0U, Store(writer));
    }

    [Fact]
    public void WhoDoesNotFinishARequestIsDisconnected()
    {
        using NbdPeer slow = _server.Connect().Begin("disk");
        using NbdPeer peer = _server.Connect().Begin("disk");
        slow.Send(NbdPeer.Request(Write, 0, 0, 4096));
        _server.Renew();
        Assert.True(slow.IsClosed());
        Assert.Equal(0U, Store(peer));
    }

    private static uint Store(NbdPeer peer)
    {
        peer.Send(NbdPeer.Request(Write, 0, 4096, (uint)s_block.Length, payload: s_block));
        return peer.Answer().Error;
    }
}
