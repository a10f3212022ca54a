using Storage.Cluster;

namespace Storage.Osd;

/// <summary>The way to one peer over the cluster network, and how far it is trusted.</summary>
internal sealed class ClusterRoute
{
    // Probes need six seconds to find that large frames are dropped.
    private static readonly TimeSpan s_firstTrial = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan s_longestTrial = TimeSpan.FromMinutes(2);

    private TimeSpan _trial = s_firstTrial;
    private TimeSpan? _soundSince;

    /// <summary>Where the peer has said that it listens; none if it has not.</summary>
    public NodeAddress Address { get; private set; }

    /// <summary>Whether the connection for data goes this way.</summary>
    public bool IsInUse { get; private set; }

    /// <summary>Takes the peer's answer. An address that is in use stays until it fails.</summary>
    public void Learn(NodeAddress address)
    {
        if (!IsInUse && address != Address)
        {
            (Address, _soundSince) = (address, null);
        }
    }

    /// <summary>Takes the probes' verdict.</summary>
    /// <returns>Whether <see cref="IsInUse"/> has changed.</returns>
    public bool Follow(bool isSound, TimeSpan now)
    {
        bool wasInUse = IsInUse;
        _soundSince = isSound ? _soundSince ?? now : null;
        IsInUse = now - _soundSince >= _trial;
        return IsInUse != wasInUse;
    }

    /// <summary>The way has failed while it was in use. Each failure stalls writes, so the next trial is longer.
    /// </summary>
    public void Distrust()
    {
        (IsInUse, _soundSince) = (false, null);
        _trial = _trial * 2 < s_longestTrial ? _trial * 2 : s_longestTrial;
    }
}
