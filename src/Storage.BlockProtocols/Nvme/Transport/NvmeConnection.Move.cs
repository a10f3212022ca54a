using Storage.Gateway;

namespace Storage.Nvme;

// Moving to the loop of the subsystem's volume. Each queue keeps its claim until it is closed, so the I/O queues find
// their controller on the loop that its admin queue has claimed.
internal sealed partial class NvmeConnection : IMovingConnection
{
    /// <summary>The loop of its volume; null before Connect, and if the gateway has one loop.</summary>
    public VolumeHome? Home { get; private set; }

    /// <summary>Claims the home of a target's volume.</summary>
    /// <returns>Whether the connection has to move there.</returns>
    public bool ClaimHome(Target target)
    {
        Home = IsEnding ? null : Server.Targets.Loop?.All.Claim(target.VolumeUuid);
        return Home is not null && Home.Number != Server.Targets.Loop!.Number;
    }

    void IMovingConnection.Depart()
    {
        _deadline!.Cancel();
        Server.Table.Depart(this);
    }

    bool IMovingConnection.Arrive(GatewayLoop loop, TimeSpan age)
    {
        Server = Server.On(loop);
        Server.Table.Arrive(this);
        Queue.MoveTo(Server.Targets.Memory);
        (AcceptedAt, _deadline) = (Server.Loop.Now - age, null);
        LimitConnecting(age);
        if (Server.Table.IsClosed)
        {
            Close();
        }

        return !Server.Table.IsClosed;
    }
}
