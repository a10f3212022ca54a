namespace Storage.Osd;

/// <summary>What the lanes of one OSD share.</summary>
/// <param name="state">The OSD's.</param>
/// <param name="work">Gives turns.</param>
/// <param name="tiers">Moves objects.</param>
/// <param name="pump">Lets all work of tiering go on that can.</param>
internal sealed class MoveContext(OsdState state, BackgroundWork work, TierServices tiers, Action pump)
{
    private static readonly TimeSpan s_activeFor = TimeSpan.FromSeconds(2);

    private readonly Dictionary<long, MoveCounts> _counts = [];

    public OsdState State => state;

    public BackgroundWork Work => work;

    public TierServices Tiers => tiers;

    /// <summary>When this OSD last served a client. The scheduler cannot tell: it takes movers for clients.</summary>
    public TimeSpan LastClientAt { get; set; } = GroupState.Never;

    public bool AreClientsActive => state.Now - LastClientAt < s_activeFor;

    public IReadOnlyDictionary<long, MoveCounts> Counts => _counts;

    public void Pump() => pump();

    public MoveCounts CountsOf(long pool)
    {
        if (!_counts.TryGetValue(pool, out MoveCounts? counts))
        {
            _counts.Add(pool, counts = new MoveCounts());
        }

        return counts;
    }

    /// <summary>A pool is gone.</summary>
    public void Forget(long pool) => _counts.Remove(pool);
}
