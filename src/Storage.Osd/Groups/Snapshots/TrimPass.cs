using Storage.Cluster;

namespace Storage.Osd;

/// <summary>How far trimming has come through the index's entries of one removed snapshot. It passes over objects that
/// cannot be trimmed now, and begins again after a pause.</summary>
internal sealed class TrimPass
{
    // A pass over thousands of objects that wait for room must not keep the OSD busy.
    private static readonly TimeSpan s_pausePerObject = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_shortestPause = TimeSpan.FromMilliseconds(200);

    private int _skipped;

    /// <summary>The last object that was taken up; null at the start. A listing from the snapshot's start would have to
    /// pass the database's tombstones of all entries that are gone.</summary>
    public ObjectId? Cursor { get; set; }

    /// <summary>Nothing is listed before this time.</summary>
    public TimeSpan PausedUntil { get; private set; } = GroupState.Never;

    /// <summary>This OSD has no entry left.</summary>
    public bool IsDone { get; private set; }

    /// <summary>An entry stays behind the cursor, or recovery may still add one there. No write adds an entry for a
    /// removed snapshot.</summary>
    public void Skip() => _skipped++;

    /// <summary>The cursor has reached the end, and no trim is under way.</summary>
    public void End(TimeSpan now)
    {
        IsDone = _skipped == 0;
        (Cursor, PausedUntil, _skipped) = (null, now + s_shortestPause + (s_pausePerObject * _skipped), 0);
    }
}
