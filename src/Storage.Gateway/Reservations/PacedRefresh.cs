namespace Storage.Gateway;

/// <summary>
/// Bounds how often hosts can make a gateway read one volume's header: 20 times a second, and 100 times at once after
/// a pause.
/// </summary>
/// <param name="time">The loop's clock.</param>
/// <param name="refresh">Reads the header, and tells whether it has succeeded.</param>
internal sealed class PacedRefresh(TimeProvider time, Func<Task<bool>> refresh)
{
    private const double PerSecond = 20;
    private const double MostSavedUp = 100;

    private double _savedUp = MostSavedUp; // reads that may begin at once; below 0 while the next one waits
    private long _countedAt = time.GetTimestamp();
    private Task<bool>? _next;

    /// <summary>Waits for a read that begins after this call. Callers beyond the limit share the next one.</summary>
    public Task<bool> RunAsync() => _next ?? (TryTakeTurn() ? refresh() : _next = RunLaterAsync());

    /// <summary>Reads unless the limit is reached, in which case a read has begun in the last 50 ms.</summary>
    public Task RunUnlessRecentAsync() => TryTakeTurn() ? refresh() : Task.CompletedTask;

    private bool TryTakeTurn()
    {
        _savedUp = Math.Min(MostSavedUp, _savedUp + (time.GetElapsedTime(_countedAt).TotalSeconds * PerSecond));
        _countedAt = time.GetTimestamp();
        bool hasTurn = _savedUp >= 1;
        _savedUp -= hasTurn ? 1 : 0;
        return hasTurn;
    }

    private async Task<bool> RunLaterAsync()
    {
        _savedUp--;
        await Task.Delay(TimeSpan.FromSeconds(1 / PerSecond), time);
        _next = null;
        return await refresh();
    }
}
