using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Sessions;

/// <summary>The open connections that OSDs, clients and other monitors have dialled to this monitor.</summary>
internal sealed class SessionTable
{
    private readonly HashSet<NodeSession> _sessions = [];
    private readonly HashSet<NodeSession> _forProbes = [];
    private readonly Dictionary<ulong, NodeSession> _newestOfOsd = [];

    public IReadOnlyCollection<NodeSession> All => _sessions;

    /// <summary>Returns the newest connection of an OSD, or null if it is not alive.</summary>
    public IConnection? ConnectionOf(OsdId osd) =>
        _newestOfOsd.GetValueOrDefault((ulong)osd.Value)?.Connection is { IsAlive: true } connection
            ? connection
            : null;

    public void Add(NodeSession session)
    {
        _sessions.Add(session);
        if (session.Peer.Kind == EntityKind.Osd)
        {
            _newestOfOsd[session.Peer.Id] = session;
        }
    }

    /// <summary>A session carries only probes of its link, so it is left out of <see cref="All"/>.</summary>
    public void NoteProbes(NodeSession session)
    {
        if (_sessions.Remove(session))
        {
            _forProbes.Add(session);
        }
    }

    /// <returns>Whether this was the newest session of an OSD.</returns>
    public bool Remove(NodeSession session)
    {
        _sessions.Remove(session);
        _forProbes.Remove(session);
        if (session.Peer.Kind != EntityKind.Osd || _newestOfOsd.GetValueOrDefault(session.Peer.Id) != session)
        {
            return false;
        }

        // A clone that was refused has only hidden the session of the OSD itself.
        _newestOfOsd.Remove(session.Peer.Id);
        if (
            _sessions
                .Where(other => other.Peer.Kind == EntityKind.Osd && other.Peer.Id == session.Peer.Id)
                .MaxBy(other => other.OpenedAt) is
            { } older
        )
        {
            _newestOfOsd[session.Peer.Id] = older;
        }

        return true;
    }

    public void CloseAll()
    {
        foreach (NodeSession session in _sessions.Concat(_forProbes).ToArray())
        {
            session.Connection?.Close();
        }
    }
}
