using Storage.Reactor.Sockets;

namespace Storage.Gateway;

/// <summary>A connection that can move to the loop of its volume, before it has opened that volume.</summary>
public interface IMovingConnection : IServedConnection
{
    /// <summary>Its socket, or TLS on it.</summary>
    IByteStream Stream { get; }

    /// <summary>It is closed, or about to be.</summary>
    bool IsEnding { get; }

    /// <summary>Leaves its server and cancels its timers. Called on the old loop.</summary>
    void Depart();

    /// <summary>Joins the server of another loop, on which this is called. Receiving is still paused.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="age">The time since the peer came, which counts against the time limit of its login.</param>
    /// <returns>False if that server has stopped. The connection is closed then.</returns>
    bool Arrive(GatewayLoop loop, TimeSpan age);
}
