using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>What the erasure-coded PGs of one OSD share.</summary>
internal sealed class ShardPools
{
    private readonly Dictionary<OsdId, TimeSpan> _slowUntil = [];

    public BlockEdits Edits { get; } = new();

    public Spares<ShardGather> Gathers { get; } = new();

    public Spares<ContentRead> Reads { get; } = new();

    public Spares<ShardServer.Request> Requests { get; } = new();

    public Spares<CachedStripes> Stripes { get; } = new();

    /// <summary>Objects whose last stripe is kept for a sequential writer's next operation.</summary>
    public int KeptStripes { get; set; }

    /// <summary>Whether reads go around an OSD, because it has answered late.</summary>
    public bool IsSlow(OsdId osd, TimeSpan now) => _slowUntil.TryGetValue(osd, out TimeSpan until) && now < until;

    public void MarkSlow(OsdId osd, TimeSpan until) => _slowUntil[osd] = until;
}
