namespace Storage.Reactor;

/// <summary>
/// Decides whether a loop that has nothing to do watches its rings for a moment before it sleeps. That spares it a
/// wake-up, and whoever sends to it a system call. It pays only while most waits are short, and it is harmless only
/// while no other thread wants the core.
/// </summary>
/// <param name="longest">How long one spin may last.</param>
/// <param name="processors">Those that the process may use.</param>
/// <param name="countRunning">Gives the machine's threads that run or want to; null if that is not known.</param>
internal sealed class SpinGovernor(TimeSpan longest, int processors, Func<int?> countRunning)
{
    /// <summary>With fewer processors, spinning takes the core from the daemon that is waited for.</summary>
    public const int LeastProcessors = 4;

    // Fewer short waits in a period are not worth a look at the machine.
    private const int LeastShortWaits = 10;
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(10);

    private TimeSpan _periodBegan;
    private int _waits;
    private int _shortWaits;

    /// <summary>Whether the next wait begins with a spin.</summary>
    public bool Spins { get; private set; }

    /// <summary>The loop has waited, spinning or asleep.</summary>
    /// <param name="length">For how long.</param>
    /// <param name="now">The loop's time.</param>
    public void OnWaited(TimeSpan length, TimeSpan now)
    {
        _waits++;
        _shortWaits += length <= longest ? 1 : 0;
        if (now - _periodBegan < s_period)
        {
            return;
        }

        // Half of the processors stay free: two of them often share one core. Loops that spin count as running.
        bool isBusy = _shortWaits >= LeastShortWaits && 2 * _shortWaits >= _waits && length < s_period;
        Spins = isBusy && countRunning() <= processors / 2;
        (_periodBegan, _waits, _shortWaits) = (now, 0, 0);
    }
}
