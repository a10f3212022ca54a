using Storage.Block;

namespace Storage.Volumes;

/// <summary>The finding that a node's clients of a volume have shown no sign of life. It remembers what was seen, so
/// that <see cref="VolumeAttacher.TryDetachSilentAsync"/> spares a node that has returned since.</summary>
public sealed class NodeSilence
{
    private readonly GatewayWatch _gateways;
    private VolumeInfo _seen;
    private ulong _stamp;

    private NodeSilence(VolumeStore store, VolumeInfo volume, string node)
    {
        _gateways = new GatewayWatch(store.Client, volume.PoolId, store.Time, store.LockTimes);
        (_seen, Node) = (volume, volume.Attachments.Resolve(node)?.Name ?? node);
    }

    /// <summary>The node or initiator.</summary>
    internal string Node { get; }

    /// <summary>Watches the gateways that have a volume or its snapshots open for a node, and changes nothing.
    /// </summary>
    /// <param name="store">The volumes.</param>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator. It need not be attached.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null as soon as one of them shows a sign of life. The finding when none has for
    /// <see cref="VolumeLockTimes.Patience"/>. That time passes also if there is none, because one may be restarting.
    /// </returns>
    public static async ValueTask<NodeSilence?> WatchAsync(
        VolumeStore store,
        VolumeName name,
        string node,
        CancellationToken cancellation
    )
    {
        VolumeGuards.RefuseSnapshot(name);
        var silence = new NodeSilence(store, await store.GetAsync(name, cancellation), node);
        long began = store.Time.GetTimestamp();
        while (true)
        {
            VolumeGuards.RefuseMoved(silence._seen);
            bool hasWaited = store.Time.GetElapsedTime(began) >= store.LockTimes.Patience;
            switch (await silence.LookAsync(silence._seen, cancellation))
            {
                case GatewayState.Alive:
                    return null;
                case GatewayState.Dead when hasWaited:
                    VolumeHead head = await new VolumeLockSteps(store.Client, silence._seen).ReadAsync(cancellation);
                    silence._stamp = head.CommandStamp;
                    return silence;
            }

            await Task.Delay(store.LockTimes.Poll, store.Time, cancellation);
            silence._seen = await store.Headers.RereadAsync(silence._seen, cancellation);
        }
    }

    /// <summary>Whether the volume has the same attachment to the node as then, and no gateway has opened it for the
    /// node or shown a sign of life since. Any command in between voids the finding too, which
    /// <see cref="VolumeAttacher.SpareAsync"/> relies on.</summary>
    internal async ValueTask<bool> LastsAsync(VolumeInfo now, VolumeHead head, CancellationToken cancellation) =>
        head.CommandStamp == _stamp
        && now.PoolId == _seen.PoolId
        && now.Id == _seen.Id
        && now.Attachments.Find(Node) == _seen.Attachments.Find(Node)
        && await LookAsync(now, cancellation) == GatewayState.Dead;

    // Alive if one of the node's gateways is, and dead if all are.
    private async ValueTask<GatewayState> LookAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        GatewayState all = GatewayState.Dead;
        foreach (VolumeOpener opener in volume.Openers.All.Where(IsOfNode))
        {
            GatewayState state = await _gateways.LookAsync(opener.Gateway, opener.Instance, cancellation);
            if (state == GatewayState.Alive)
            {
                return state;
            }

            all = state == GatewayState.Unknown ? state : all;
        }

        return all;
    }

    // Anybody may read snapshots. A backup that has no name, or that was cut off, must not keep a dead node's volume.
    private bool IsOfNode(VolumeOpener opener)
    {
        var node = new VolumeAttachment(Node, AttachmentState.Attached, false, 0);
        return opener.Snapshot == 0 ? VolumeAttacher.MayServe(opener, [node]) : opener.Initiators.Any(node.Matches);
    }
}
