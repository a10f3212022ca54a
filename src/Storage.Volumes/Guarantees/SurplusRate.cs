namespace Storage.Volumes;

/// <summary>
/// Finds how many operations a second each volume may have beyond its guarantee, so that one guaranteed volume gets
/// what it was promised: less while that one waits and falls short, more while it does not. No clock: it is told.
/// </summary>
internal sealed class SurplusRate
{
    /// <summary>No neighbour is stopped, even for a promise that cannot be kept.</summary>
    public const double Least = 100;

    // A client that has fewer requests under way, on average, is not held up by the cluster.
    private const double BusyDepth = 0.75;

    // So many times the promise is as good as no bound.
    private const double Unbounded = 32;

    private double _owed; // operations that it was short of lately

    /// <summary>Operations a second; infinite while nobody has to give way.</summary>
    public double Value { get; private set; } = double.PositiveInfinity;

    /// <summary>Learns from what the volume's clients did since the last call.</summary>
    /// <param name="promised">Operations a second; 0 for none.</param>
    /// <param name="done">What they did.</param>
    /// <param name="period">In what time; above zero.</param>
    public void Learn(long promised, LoadCounts done, TimeSpan period)
    {
        double operations = Math.Max(
            done.Reads + done.Writes,
            (double)(done.ReadBytes + done.WriteBytes) / Guarantees.OperationBytes
        );
        bool isBusy = promised > 0 && (done.ReadTime + done.WriteTime - done.HeldBack) / period >= BusyDepth;

        // What it was short of is made up for, so that the promise holds on average; a second's worth at most.
        double due = promised * period.TotalSeconds;
        _owed = isBusy ? Math.Clamp((_owed * 0.95) + due - operations, 0, promised) : 0;
        double kept = isBusy ? operations / (due + (_owed * period.TotalSeconds / 4)) : 2;
        double next = kept < 1 && double.IsInfinity(Value) ? promised : Value * Math.Clamp(kept * 1.01, 0.5, 1.2);
        Value = next > promised * Unbounded ? double.PositiveInfinity : Math.Max(Least, next);
    }
}
