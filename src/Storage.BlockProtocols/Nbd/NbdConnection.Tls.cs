using Storage.Cluster;
using Storage.Gateway;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using Storage.Volumes;

namespace Storage.Nbd;

// STARTTLS, and who the client is.
internal sealed partial class NbdConnection
{
    private static readonly TimeSpan s_mapPoll = TimeSpan.FromMilliseconds(200);

    private Principal? _principal; // null without TLS

    private NbdGuard? Guard => _server.Options.Guard;

    private Initiator Initiator
    {
        get
        {
            var plain = Initiator.At(_remote, _server.Options.HostNames) with { Kind = ClientKinds.Nbd };
            return _principal is null ? plain : plain.As(_principal);
        }
    }

    private bool NeedsTls => _principal is null && !_isLocal && Guard is { AllowsPlain: false };

    // The map says whose a pre-shared key is, and a gateway that has started before the monitors has no map yet.
    private async ValueTask<Initiator> IdentifyAsync()
    {
        if (_principal == Principal.Stranger && _socket is TlsStream { SharedKeyName: not null } stream)
        {
            while (!Guard!.HasMap)
            {
                await Task.Delay(s_mapPoll, _server.Loop.TimeProvider, _gone.Token);
            }

            _principal = _closed ? _principal : Guard.Recognize(stream);
        }

        return Initiator;
    }

    private void StartTls(uint length)
    {
        if (length > 0 || _socket is not StreamSocket socket)
        {
            Refuse(NbdOption.StartTls, NbdOptionReply.Invalid, "this option has no data, and comes once");
        }
        else if (Guard?.Context is not { } context)
        {
            Refuse(NbdOption.StartTls, NbdOptionReply.Policy, "this server speaks plain text only");
        }
        else
        {
            // Anybody on the way may have said what was agreed on so far.
            (_structured, _extended, _contextExport) = (false, false, null);
            Reply(NbdOption.StartTls, NbdOptionReply.Ack);
            socket.HandTo(new TlsLayer(_server.Loop, context, NbdServer.Streams).Accept(this));
        }
    }

    private void OnTlsStarted(TlsStream stream)
    {
        _principal = Guard!.Recognize(stream);
        if (stream.Peer?.JudgeTime(TimeProvider.System.GetUtcNow()) is { } ended)
        {
            _server.ReportRefusal(stream.Peer.Principal.Name, _remote, ended);
            Fail(ended);
        }
    }

    private void ReportTlsFailure(IByteStream stream)
    {
        if (_principal is null && stream is TlsStream { Failure: { } failure })
        {
            _server.ReportRefusal("", _remote, $"TLS has failed: {failure}");
        }
    }

    // Returns the failure's text.
    private string ReportIfRefusal(Exception failure)
    {
        if (failure is NotAllowedException)
        {
            _server.ReportRefusal(_principal?.Name ?? "", _remote, failure.Message);
        }

        return failure.Message;
    }
}
