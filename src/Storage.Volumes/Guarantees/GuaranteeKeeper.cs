using Storage.Block;

namespace Storage.Volumes;

/// <summary>
/// Keeps the guarantees of one pool's volumes at a gateway: while a volume falls short, here or at another gateway,
/// each is held to its own guarantee and a <see cref="SurplusRate"/>. Loop only.
/// </summary>
public sealed class GuaranteeKeeper(VolumeGateway gateway, long pool)
{
    private static readonly TimeSpan s_step = TimeSpan.FromMilliseconds(250);

    private readonly List<Member> _members = [];
    private readonly SurplusBoard _board = new(gateway, pool);
    private Task _exchange = Task.CompletedTask;
    private ITimer? _timer;
    private long _last;
    private bool _hasWarned;

    /// <summary>A volume was opened.</summary>
    public void Add(LimitedVolume volume, VolumeLoad load)
    {
        _members.Add(new Member(volume, load));
        if (_timer is null)
        {
            _last = gateway.Time.GetTimestamp();
            _timer = gateway.Time.CreateTimer(_ => Step(), null, s_step, s_step);
        }
    }

    /// <summary>A volume is closed.</summary>
    public void Remove(LimitedVolume volume)
    {
        _members.RemoveAll(member => member.Volume == volume);
        if (_members.Count == 0)
        {
            _timer?.Dispose();
            _timer = null;
        }
    }

    private void Step()
    {
        TimeSpan period = gateway.Time.GetElapsedTime(_last);
        if (period < s_step / 2)
        {
            return; // a loop that was late catches up
        }

        _last = gateway.Time.GetTimestamp();
        double own = double.PositiveInfinity;
        bool isUsed = false;
        foreach (Member member in _members)
        {
            LoadCounts done = member.Load.Total.Since(member.Seen);
            member.Seen = member.Load.Total;
            member.Needs.Learn(member.Volume.Info.GuaranteedOperations, done, period);
            own = Math.Min(own, member.Needs.Value);
            isUsed |= done.Reads + done.Writes > 0 || member.Volume.IsHoldingBack;
        }

        if (_exchange.IsCompleted && (isUsed || _board.HasOwn))
        {
            _exchange = ExchangeAsync(own);
        }

        // A request that is let go may end at once, and its volume be closed.
        double surplus = Math.Min(own, _board.OfOthers);
        foreach (Member member in _members.ToArray())
        {
            // With a margin: a volume that is held to just its promise could never make up for a bad moment.
            member.Volume.GiveWay(
                double.IsFinite(surplus) ? (member.Volume.Info.GuaranteedOperations * 1.25) + surplus : 0
            );
        }
    }

    private async Task ExchangeAsync(double own)
    {
        try
        {
            await _board.ExchangeAsync(own);
            _hasWarned = false;
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            if (!_hasWarned)
            {
                _hasWarned = true;
                gateway.Warn($"guarantees hold only among this gateway's volumes: {e.Message}");
            }
        }
    }

    private sealed record Member(LimitedVolume Volume, VolumeLoad Load)
    {
        public SurplusRate Needs { get; } = new();

        public LoadCounts Seen { get; set; }
    }
}
