using Storage.Block;
using Storage.Cluster;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;

namespace Storage.Nbd;

// STARTTLS, and what the client may have then.
internal sealed partial class NbdConnection
{
    private Principal? _principal; // null without TLS
    private ClusterMap? _judgedBy;
    private bool _onlyReads;

    private NbdGuard? Guard => _server.Options.Guard;

    private bool NeedsTls => _principal is null && !_isLocal && Guard is { AllowsPlain: false };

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
            Fail(ended);
        }
    }

    private bool MayList(string name) =>
        _principal is null || Guard!.AccessOf(_principal, VolumeName.Parse(name)) != Access.None;

    /// <summary>Opens an export, or looks at it, if the client may. It does not learn which other volumes there
    /// are.</summary>
    private async ValueTask<VolumeShare> FindAsync(string name, bool opens)
    {
        if (_principal is { } who && name.Length > 0)
        {
            using VolumeShare? seen = Guard!.MayAskFor(who, VolumeName.Parse(name))
                ? await _server.Volumes.LookAsync(name, _gone.Token)
                : null;
            Access access = seen is null ? Access.None : Guard.AccessOf(who, seen.Volume.Info);
            _onlyReads =
                access != Access.None
                    ? access != Access.All
                    : throw new IOException($"{who.Name} may not use volume {name}; see 'storage auth ls'");
            ObjectDisposedException.ThrowIf(_closed, this);
        }

        return opens
            ? await _server.Volumes.OpenAsync(name, _remote, _gone.Token)
            : await _server.Volumes.LookAsync(name, _gone.Token);
    }

    /// <summary>Before each request: rights end with the map that ends them.</summary>
    private bool HasLostRights()
    {
        if (_principal is null || _judgedBy == Guard!.Map)
        {
            return false;
        }

        _judgedBy = Guard.Map;
        Access access = Guard.AccessOf(_principal, _share!.Volume.Info);
        _onlyReads = access != Access.All;
        if (access == Access.None)
        {
            Fail($"{_principal.Name} may no longer use volume {_export}");
        }

        return access == Access.None;
    }
}
