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
    private TimeSpan _lastClientAt = GroupState.Never;
    private TimeSpan _clientTime; // of the operations that were answered since the last tick

    public OsdState State => state;

    public BackgroundWork Work => work;

    public TierServices Tiers => tiers;

    /// <summary>Whether this OSD has served a client lately. The scheduler cannot tell: it takes the copies of a
    /// mover's writes for those of a client's.</summary>
    public bool AreClientsActive => state.Now - _lastClientAt < s_activeFor;

    /// <summary>How many operations of clients were under way here, at the mean of the last seconds.</summary>
    public double ClientDepth { get; private set; }

    public IReadOnlyDictionary<long, MoveCounts> Counts => _counts;

    public void Pump() => pump();

    /// <summary>A client's operation that arrived at some time has been served.</summary>
    public void OnServed(TimeSpan arrived)
    {
        _lastClientAt = state.Now;
        _clientTime += _lastClientAt - arrived;
    }

    public void Tick(TimeSpan elapsed)
    {
        if (elapsed > TimeSpan.Zero)
        {
            ClientDepth += ((_clientTime / elapsed) - ClientDepth) * (1 - Math.Exp(-(elapsed / s_activeFor)));
            _clientTime = TimeSpan.Zero;
        }
    }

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
