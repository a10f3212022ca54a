namespace Storage.Gateway;

/// <summary>Notices that a volume's lock keeps coming back to this gateway, because hosts use several paths to it. It
/// counts in rounds of two seconds.</summary>
/// <param name="time">The clock.</param>
internal sealed class HandOverWatch(TimeProvider time)
{
    private const int LastingRounds = 15;
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(2);

    private long _began = time.GetTimestamp();
    private int _taken;
    private int _takenBefore;

    /// <summary>For how many rounds on end the lock has gone round.</summary>
    public int Rounds { get; private set; }

    /// <summary>The lock has gone round for half a minute, so no move of the path has helped.</summary>
    public bool IsLasting => Rounds >= LastingRounds;

    public void OnTaken() => _taken++;

    /// <summary>Ends a round if its time is over.</summary>
    public bool TryEndRound()
    {
        if (time.GetElapsedTime(_began) < s_round)
        {
            return false;
        }

        // A failover takes the lock once.
        Rounds = _takenBefore + _taken >= 2 ? Rounds + 1 : 0;
        (_began, _takenBefore, _taken) = (time.GetTimestamp(), _taken, 0);
        return true;
    }
}
