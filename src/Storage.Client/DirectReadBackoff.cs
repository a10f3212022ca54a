namespace Storage.Client;

/// <summary>Keeps direct reads away from an OSD that has let one wait too long: until the OSD says anything again, and
/// then for a pause. The pause doubles while the OSD stays slow.</summary>
internal sealed class DirectReadBackoff
{
    // After so many answers in time, a late one counts as the first again.
    private const int AnswersToRecover = 64;
    private static readonly TimeSpan s_firstPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromSeconds(16);

    private TimeSpan _pause;
    private TimeSpan _until;
    private int _answers;

    /// <summary>Nothing has come from the OSD since a read was given up.</summary>
    public bool IsSilent { get; private set; }

    public bool Allows(TimeSpan now) => !IsSilent && now >= _until;

    public void OnTimeout(TimeSpan now)
    {
        // Reads that were sent before the first one was given up are late for the same reason.
        if (Allows(now))
        {
            _pause = new TimeSpan(Math.Clamp(_pause.Ticks * 2, s_firstPause.Ticks, s_longestPause.Ticks));
        }

        (IsSilent, _answers) = (true, 0);
    }

    /// <summary>Ends the silence, and begins the pause.</summary>
    public void OnHeard(TimeSpan now) => (IsSilent, _until) = (false, now + _pause);

    public void OnAnsweredInTime()
    {
        if (_pause != TimeSpan.Zero && ++_answers >= AnswersToRecover)
        {
            _pause = TimeSpan.Zero;
        }
    }
}
