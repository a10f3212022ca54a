namespace Storage.Osd;

/// <summary>
/// Counts the requests for one object; the counts decay by <see cref="HeatClock.HalfLife"/>. Requests within five
/// minutes form a visit. <see cref="SteadyAt"/> leaves the busiest visit out, so one touch, one burst or one scan makes
/// nothing hot, in whatever order it reads.
/// </summary>
internal struct HeatCounter
{
    /// <summary>Minutes that a visit lasts.</summary>
    public const int VisitMinutes = 5;

    /// <summary>A smaller object counts as this large: it costs a move and metadata like any other.</summary>
    public const int LeastBytes = 64 << 10;

    // Requests of a sequential run may overtake each other by so many places.
    private const int Reordering = 8;
    private const int WidestRunStep = 1 << 20;

    /// <summary>The pool in the upper half and the object's hash in the lower; 0 marks a free counter.</summary>
    public ulong Key;

    /// <summary>The time before which the object does not move because of its heat.</summary>
    public uint RestsUntil;

    // The counts are as of _visitAt. Each request goes to one half by chance: see HeatSurvey.
    private float _firstHalf;
    private float _secondHalf;
    private float _visit;
    private float _busiestVisit;
    private uint _visitAt;
    private int _lastOffset;
    private int _bytes;

    public HeatCounter(ulong key, uint now)
    {
        Key = key;
        RestsUntil = _visitAt = now;
        _lastOffset = int.MinValue;
    }

    /// <summary>The object's size as it was last seen; at least <see cref="LeastBytes"/>.</summary>
    public readonly int Bytes => Math.Max(_bytes, LeastBytes);

    /// <summary>The object's size as it was last seen.</summary>
    public int Size
    {
        readonly get => _bytes;
        set => _bytes = value;
    }

    /// <summary>Requests of the busiest visit, as of the last request.</summary>
    public readonly float BusiestVisit => Math.Max(_visit, _busiestVisit);

    /// <summary><see cref="SteadyAt"/> the time of the last request.</summary>
    public readonly float Steady => Math.Max(0, _firstHalf + _secondHalf - BusiestVisit);

    /// <summary>All requests.</summary>
    public readonly float HeatAt(uint now) => (_firstHalf + _secondHalf) * HeatClock.Decay(now - _visitAt);

    /// <summary>The requests without those of the busiest visit.</summary>
    public readonly float SteadyAt(uint now) => Steady * HeatClock.Decay(now - _visitAt);

    /// <summary>Two independent counts that add up to <see cref="HeatAt"/>.</summary>
    public readonly (float First, float Second) HalvesAt(uint now)
    {
        float decay = HeatClock.Decay(now - _visitAt);
        return (_firstHalf * decay, _secondHalf * decay);
    }

    /// <summary>Notes where a request lies, and says whether it goes on with a sequential run. A disk serves a run
    /// with one seek, so only its first request counts. A request for the same bytes as the last one is no
    /// run.</summary>
    /// <param name="offset">The request's first byte, 0 and up.</param>
    /// <param name="length">Its bytes; 0 if it has no data.</param>
    /// <param name="gap">Bytes that a run may seem to skip, because not all of its requests are seen here.</param>
    public bool ContinuesRun(int offset, int length, long gap)
    {
        long step = (long)offset - _lastOffset,
            reordered = Math.Min((long)length * Reordering, WidestRunStep);
        _lastOffset = length > 0 ? offset : _lastOffset;
        return length > 0 && step != 0 && step > -reordered && step <= length + reordered + gap;
    }

    /// <summary>Counts requests.</summary>
    /// <param name="requests">How many; more than 1 where a sample stands for others.</param>
    /// <param name="isFirstHalf">Drawn by chance.</param>
    /// <param name="now">Now.</param>
    public void Add(float requests, bool isFirstHalf, uint now)
    {
        if (now - _visitAt >= VisitMinutes)
        {
            float decay = HeatClock.Decay(now - _visitAt);
            (_firstHalf, _secondHalf, _busiestVisit) = (_firstHalf * decay, _secondHalf * decay, BusiestVisit * decay);
            (_visit, _visitAt) = (0, now);
        }

        _visit += requests;
        (isFirstHalf ? ref _firstHalf : ref _secondHalf) += requests;
    }

    /// <summary>Starts again with the heat that the object has brought from another tier.</summary>
    public void Restart(float heat, uint now)
    {
        (_firstHalf, _secondHalf, _visit, _busiestVisit, _visitAt) = (heat / 2, heat / 2, 0, 0, now);
    }
}
