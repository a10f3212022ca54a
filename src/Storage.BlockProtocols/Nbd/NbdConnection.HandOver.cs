using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Nbd;

// Passing a client on to the next program. Its requests are answered, and what it sends from then on waits in the
// socket.
internal sealed partial class NbdConnection
{
    private TaskCompletionSource<HandedClient?>? _handingOver;
    private string _export = "";

    /// <summary>Gives the client away.</summary>
    /// <returns>The client; null if it has gone, or was still shaking hands.</returns>
    public Task<HandedClient?> HandOverAsync()
    {
        _handingOver = new TaskCompletionSource<HandedClient?>();
        if (_phase == Phase.Transmission)
        {
            HandOverIfIdle();
        }
        else
        {
            Close();
        }

        return _handingOver.Task;
    }

    /// <summary>Goes on with a client that was given away.</summary>
    /// <param name="client">The client.</param>
    /// <param name="session">What it has open.</param>
    public void Continue(HandedClient client, VolumeSession session)
    {
        _structured = client.IsStructured;
        _extended = client.IsExtended;
        _contextExport = client.Export;
        IReadOnlyList<MetaContext> known = MetaContext.Of(session.Info);
        _contexts =
        [
            .. client.Contexts.Select(name => known.FirstOrDefault(context => context.Name == name) ?? new(name)),
        ];
        Begin(session, client.Export);
    }

    // Not in the middle of a write's payload.
    private void HandOverIfIdle()
    {
        if (_handingOver is null || _receiving is not null || _phase != Phase.Transmission || _closed)
        {
            return;
        }

        Pause();
        if (_underWay == 0 && _socket.QueuedBytes == 0)
        {
            _phase = Phase.Ending;
            if (_socket is StreamSocket socket)
            {
                socket.GiveAway(OnGiven);
            }
            else
            {
                _socket.Close(); // what is between it and the socket has a state of its own
            }
        }
    }

    private void OnGiven(int descriptor, byte[] received)
    {
        HandedClient? client =
            descriptor < 0
                ? null
                : new HandedClient(
                    descriptor,
                    _export,
                    _structured,
                    _extended,
                    [.. _contexts.Select(context => context.Name)],
                    received
                );
        TaskCompletionSource<HandedClient?> given = _handingOver!;
        _handingOver = null;
        OnClosed(_socket, IoError.None);
        given.SetResult(client);
    }
}
