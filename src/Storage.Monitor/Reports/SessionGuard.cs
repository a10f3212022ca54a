using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Reports;

/// <summary>On every monitor: takes nothing from daemons whose release is older than the cluster's formats, nor from a
/// clone of another monitor, and reports them to the leader. Clients may keep an older release.</summary>
internal sealed class SessionGuard(MonitorContext context, MonitorRoster roster, PeerTable peers, ReportRouter router)
{
    // The last messages of a dead process may arrive after its successor's first ones.
    private static readonly TimeSpan s_lastMessages = TimeSpan.FromSeconds(3);

    private NodeAddress _probed;

    /// <summary>Raised when this process turns out to be a clone.</summary>
    public event Action<Exception>? Cloned;

    /// <summary>Whether a session's message has to be dropped.</summary>
    public bool Refuses(NodeSession session, MessageType type)
    {
        if (!context.IsTooOld(session.Connection!))
        {
            return session.Peer.Kind == EntityKind.Monitor && IsClone(session, type);
        }

        if (type is MessageType.MapSubscribe or MessageType.Raft or MessageType.OsdBoot)
        {
            ReportTooOld(session.Connection!);
        }

        return type != MessageType.MapSubscribe; // its answer tells the reason
    }

    /// <summary>Looks whether another process answers at this monitor's address in the map. A single monitor has no
    /// peers that would notice. That process sees the probe, so its health names this one.</summary>
    public void Tick()
    {
        NodeAddress own = roster.SelfInfo.Address;
        if (
            context.Options.Instance is not null
            && own != _probed
            && (own != context.Options.Self.Address || context.Options.BindHost is not null)
        )
        {
            LifeProbe.Start(context, _probed = own, OnOwnAddressProbed);
        }
    }

    /// <summary>Takes a <see cref="MessageType.CloneRefused"/>.</summary>
    public void OnDismissed(ReadOnlySpan<byte> body) => End(GatewayReport.Printable(new WireReader(body).ReadString()));

    /// <summary>A session begins.</summary>
    public void OnOpened(NodeSession session)
    {
        session.OpenedAt = context.Loop.Now;
        if (IsOtherSelf(session.Peer))
        {
            string second = HostOf(session.Connection!);
            router.SubmitRefused(RefusedDaemon.OfClone($"mon.{context.Name}", roster.SelfInfo.Address, second));
        }
    }

    private bool IsOtherSelf(PeerIdentity peer) =>
        peer.Kind == EntityKind.Monitor
        && peer.Id == context.Id
        && context.Options.Instance is { } own
        && peer.Instance != own;

    private void OnOwnAddressProbed(IConnection? first)
    {
        if (first is not null && IsOtherSelf(first.Peer))
        {
            End(_probed.ToString());
        }
    }

    private void End(string first) =>
        Cloned?.Invoke(
            new InvalidOperationException(
                $"mon.{context.Name} runs already, at {first}, and this is a copy of its folder: remove the copy"
            )
        );

    private bool IsClone(NodeSession session, MessageType type)
    {
        if (peers.Find(session.Peer.Id) is not { IsOpen: true } peer || peer.Instance == session.Peer.Instance)
        {
            return false;
        }

        // Only a process that was dialled after the session began is known to have run at the same time.
        if (peer.DialledAt <= session.OpenedAt)
        {
            peer.OnDialledBy(session.Peer);
            return false;
        }

        if (type == MessageType.MonitorBulletin && context.Loop.Now - peer.DialledAt > s_lastMessages)
        {
            Dismiss(session.Connection!, $"mon.{peer.Info.Name}", peer.Dialled);
        }

        return true;
    }

    private void Dismiss(IConnection clone, string name, NodeAddress first)
    {
        RefusedDaemon.Dismiss(clone, first);
        router.SubmitRefused(RefusedDaemon.OfClone(name, first, HostOf(clone)));
    }

    // A connection within one machine has no address.
    private string HostOf(IConnection clone) =>
        clone.RemoteAddress.IsNone ? $"the host of mon.{context.Name}" : clone.RemoteAddress.Host;

    private void ReportTooOld(IConnection connection)
    {
        PeerIdentity peer = connection.Peer;
        bool isTrusted = connection.Principal.RightsIn(context.Map!) is { RunsOsds: true } or { IsOperator: true };
        if (peer.Kind != EntityKind.Monitor && !isTrusted)
        {
            return; // a tenant's gateway is no matter for the health of the cluster
        }

        string name = peer.Kind switch
        {
            EntityKind.Osd => $"osd.{peer.Id}",
            EntityKind.Monitor => $"mon.{roster.NameOf(peer.Id)}",
            _ => connection.Label!.Name,
        };
        string release = connection.Label is { Build.Length: > 0 } label ? $"release {label.Build}" : "a release";
        router.SubmitRefused(
            new RefusedDaemon(
                IsClone: false,
                name,
                $"on {connection.Label?.Host ?? connection.RemoteAddress.Host} runs {release} of format level "
                    + $"{peer.Level}, and the cluster needs level {context.Map!.Level}"
            )
        );
    }
}
