using Storage.Gateway;
using Storage.Reactor.Sockets;

namespace Storage.Iscsi;

// Moving to the loop of the target's volume, once the host has proved who it is. The claim lasts until the session's
// last command has ended, so a host that logs in again finds its old session on the same loop.
internal sealed partial class IscsiConnection : IMovingConnection
{
    private VolumeHome? _home;
    private bool _isMoving;

    /// <summary>The server of the loop that it is on.</summary>
    public IscsiServer Server => _server;

    IByteStream IMovingConnection.Stream => _stream;

    /// <summary>Claims the home of a target's volume, and begins to move there if that is another loop.</summary>
    /// <param name="target">The target.</param>
    /// <param name="goOn">The rest of the login, for the other loop.</param>
    /// <returns>False if the connection is on the right loop, and the caller goes on itself.</returns>
    public bool MoveIfNeeded(Target target, Func<Task> goOn)
    {
        _home = _server.Targets.Loop?.All.Claim(target.VolumeUuid);
        if (_home is null || _home.Number == _server.Targets.Loop!.Number)
        {
            return false;
        }

        _isMoving = true;
        ConnectionMove.Start(this, _server.Loop, _home, failure =>
        {
            _isMoving = false;
            if (failure is null)
            {
                _answering = ContainAsync(goOn());
            }
            else
            {
                Fail(failure.Message);
            }
        });
        return true;
    }

    void IMovingConnection.Depart()
    {
        _deadline!.Cancel();
        _server.Table.Depart(this);
    }

    bool IMovingConnection.Arrive(GatewayLoop loop, TimeSpan age)
    {
        _server = _server.On(loop);
        _server.Table.Arrive(this);
        AcceptedAt = _server.Loop.Now - age;
        LimitLogin(age);
        if (_server.Table.IsClosed)
        {
            Close();
        }

        return !_server.Table.IsClosed;
    }
}
