using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The portals at which this gateway's targets can be reached. It raises its event on the gateway's
/// first loop, and any loop may read it.</summary>
public interface IPortals
{
    /// <summary>Raised when a portal was added or removed, or has changed its address or its state.</summary>
    event Action? Changed;

    /// <summary>This gateway's portal. A server for a protocol is started only once the gateway has its id, and the
    /// id does not change while the server runs.</summary>
    TargetPortal Own(TargetProtocol protocol);

    /// <summary>The portals of all gateways that serve the same targets as this one, in the order of their ids. The
    /// list includes <see cref="Own"/>, and portals that are down.</summary>
    IReadOnlyList<TargetPortal> All(TargetProtocol protocol);
}
