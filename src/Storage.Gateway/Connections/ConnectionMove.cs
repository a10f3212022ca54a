using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Gateway;

/// <summary>Takes a connection to the loop of its volume.</summary>
public static class ConnectionMove
{
    private static readonly TimeSpan s_firstPoll = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan s_longestPoll = TimeSpan.FromMilliseconds(100);

    /// <summary>Moves a connection that has no other work under way. Until it leaves, its time limit still holds.
    /// </summary>
    /// <param name="connection">The connection.</param>
    /// <param name="from">Its loop, on which this is called.</param>
    /// <param name="home">Where it goes. The caller keeps the claim.</param>
    /// <param name="then">Called once, on the loop where the connection is by then: with null after its arrival, when
    /// it receives again, or with the reason why it has to end.</param>
    public static async void Start(
        IMovingConnection connection,
        IEventLoop from,
        VolumeHome home,
        Action<IOException?> then
    )
    {
        connection.Stream.PauseReceiving();
        GatewayLoop to;
        try
        {
            to = await home.GetLoopAsync();
        }
        catch (IOException e)
        {
            then(e);
            return;
        }

        // A send cannot be cancelled without doubt about its bytes. Usually the peer has taken all answers by now.
        for (TimeSpan pause = s_firstPoll; connection is { IsEnding: false, Stream.QueuedBytes: > 0 }; )
        {
            await Task.Delay(pause, from.TimeProvider);
            pause = pause < s_longestPoll ? pause * 2 : pause;
        }

        var stream = (IMovableStream)connection.Stream;
        TimeSpan age = from.Now - connection.AcceptedAt;
        if (connection.IsEnding || !stream.TryLeaveLoop(() => to.Thread.Loop.Post(_ => Arrive(), null)))
        {
            then(new IOException("the connection has ended"));
            return;
        }

        connection.Depart();

        void Arrive()
        {
            stream.JoinLoop(to.Thread.Loop);
            to.Arrivals++;
            bool isServed = connection.Arrive(to, age);
            connection.Stream.ResumeReceiving();
            then(isServed ? null : new IOException("the gateway stops"));
        }
    }
}
