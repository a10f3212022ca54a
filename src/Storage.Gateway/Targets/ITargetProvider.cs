using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What an iSCSI or NVMe server needs of the gateway. Called on the loop.</summary>
public interface ITargetProvider
{
    /// <summary>The memory that the requests of all protocols share.</summary>
    RequestMemory Memory { get; }

    /// <summary>The targets that this gateway may serve.</summary>
    ITargetDirectory Directory { get; }

    /// <summary>The portals of this gateway and of the others.</summary>
    IPortals Portals { get; }

    /// <summary>Its loop, if the gateway has several; else null. A session has to be opened on the loop that
    /// <see cref="GatewayLoops.Claim"/> names for the target's <see cref="Target.VolumeUuid"/>.</summary>
    GatewayLoop? Loop => null;

    /// <summary>The provider of another loop of the gateway, on which this is called.</summary>
    ITargetProvider On(GatewayLoop loop) => throw new NotSupportedException("this gateway has one loop");

    /// <summary>Opens a target's volume for a host that has authenticated. This does not take the lock.</summary>
    /// <param name="target">The target, as the directory gave it.</param>
    /// <param name="host">One of its hosts. Its name becomes one of the initiator's names.</param>
    /// <param name="nexus">Who the session is to reservations.</param>
    /// <param name="initiator">The other end of the connection.</param>
    /// <param name="cancellation">The host went away.</param>
    /// <returns>The session, to be disposed of when its connections and requests have ended.</returns>
    /// <exception cref="VolumeException">The volume is gone, cannot be opened now, or is attached to other nodes.
    /// </exception>
    /// <exception cref="IOException">The gateway lacks the right to the volume, or the cluster refuses.</exception>
    ValueTask<TargetSession> OpenAsync(
        Target target,
        TargetHost host,
        Nexus nexus,
        Initiator initiator,
        CancellationToken cancellation
    );

    /// <inheritdoc cref="IVolumeProvider.ContainFailures"/>
    void ContainFailures(Action<string, Exception> report) { }
}
