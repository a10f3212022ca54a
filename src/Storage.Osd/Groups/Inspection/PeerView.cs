using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What a primary knows of another OSD's copy; part of a <see cref="GroupView"/>.</summary>
public readonly struct PeerView
{
    private readonly PeerState _peer;

    internal PeerView(PeerState peer) => _peer = peer;

    /// <summary>The OSD has answered in this interval.</summary>
    public bool HasInfo => _peer.HasInfo;

    /// <summary>It has made the start of this interval durable.</summary>
    public bool IsActivated => _peer.IsActivated;

    /// <summary>The epoch from which on it was up with its disk; none if it never was.</summary>
    public Epoch DiskSince => _peer.DiskSince;

    /// <summary>Its disk has certainly lost writes, which may be of any interval before this epoch.</summary>
    public Epoch LostBefore => _peer.DiskTrust.LostBefore;

    /// <summary>What its copy holds.</summary>
    public CopyInfo Info => CopyInfo.Of(_peer.Info);

    /// <summary>Objects that it lacks; complete once <see cref="IsActivated"/>.</summary>
    public IReadOnlyDictionary<ObjectId, PgVersion> Missing => _peer.Missing;
}
