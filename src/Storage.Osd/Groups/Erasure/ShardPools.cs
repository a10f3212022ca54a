using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>What the erasure-coded PGs of one OSD share.</summary>
internal sealed class ShardPools
{
    private static readonly TimeSpan s_shortestAvoidance = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_longestAvoidance = TimeSpan.FromSeconds(32);

    private readonly Dictionary<OsdId, (TimeSpan Until, TimeSpan For)> _slow = [];
    private readonly Dictionary<OsdId, TimeSpan> _stalledUntil = [];

    public BlockEdits Edits { get; } = new();

    public Spares<ShardGather> Gathers { get; } = new();

    public Spares<ContentRead> Reads { get; } = new();

    public Spares<ShardServer.Request> Requests { get; } = new();

    public Spares<CachedStripes> Stripes { get; } = new();

    /// <summary>Objects whose last stripe is kept for a sequential writer's next operation.</summary>
    public int KeptStripes { get; set; }

    /// <summary>Whether reads go around an OSD, because it has answered late.</summary>
    public bool IsSlow(OsdId osd, TimeSpan now) =>
        _slow.Count > 0 && _slow.TryGetValue(osd, out (TimeSpan Until, TimeSpan For) slow) && now < slow.Until;

    /// <summary>Whether recovery goes around an OSD, because it has not answered for seconds.</summary>
    public bool IsStalled(OsdId osd, TimeSpan now) => _stalledUntil.TryGetValue(osd, out TimeSpan until) && now < until;

    /// <summary>An OSD has let recovery wait. It is avoided for long enough that the monitors can judge it.</summary>
    public void MarkStalled(OsdId osd, TimeSpan now) => _stalledUntil[osd] = now + s_longestAvoidance;

    /// <summary>An OSD has answered late. One that does so again soon after it was avoided is avoided twice as
    /// long, because each try holds a client up.</summary>
    public void MarkSlow(OsdId osd, TimeSpan now)
    {
        (TimeSpan until, TimeSpan before) = _slow.GetValueOrDefault(osd);
        if (now >= until)
        {
            TimeSpan next = now - until < before ? before * 2 : s_shortestAvoidance;
            next = next < s_longestAvoidance ? next : s_longestAvoidance;
            _slow[osd] = (now + next, next);
        }
    }
}
