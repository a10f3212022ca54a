using Storage.Gateway;
using Storage.Reactor.Sockets;

namespace Storage.Nbd;

// Moving to the loop of the export. The option that has named it is carried out anew there.
internal sealed partial class NbdConnection : IMovingConnection
{
    IByteStream IMovingConnection.Stream => _socket;

    bool IMovingConnection.IsEnding => _closed || _phase == Phase.Ending;

    void IMovingConnection.Depart()
    {
        _deadline?.Cancel();
        _server.Table.Depart(this);
    }

    bool IMovingConnection.Arrive(GatewayLoop loop, TimeSpan age)
    {
        _server = _server.On(loop);
        _server.Table.Arrive(this);
        _memory.MoveTo(_server.Memory);
        AcceptedAt = _server.Loop.Now - age;
        LimitHandshake(age);
        if (_server.Table.IsClosed)
        {
            Close();
        }

        return !_server.Table.IsClosed;
    }

    private void MoveAndRepeat(VolumeHome home, Func<Task> answer) =>
        ConnectionMove.Start(this, _server.Loop, home, failure =>
        {
            if (failure is not null)
            {
                home.Dispose();
                Fail(failure.Message);
                return;
            }

            Await(async () =>
            {
                using (home)
                {
                    await answer();
                }
            });
        });
}
