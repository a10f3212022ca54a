using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Which PG is scrubbed next. Few at once: a scrub takes a place on every member.</summary>
internal sealed class ScrubTurns(OsdState state, HostedGroups groups)
{
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(1);

    private readonly HashSet<PgId> _places = [];
    private TimeSpan _lookedAt = TimeSpan.FromDays(-1);

    /// <summary>The wall clock, in milliseconds since the Unix epoch.</summary>
    public long UnixMilliseconds => state.Time.Clock.GetUtcNow().ToUnixTimeMilliseconds();

    public bool TryReserve(PgId group)
    {
        if (_places.Count < state.Options.ScrubGroups)
        {
            _places.Add(group);
        }

        return _places.Contains(group);
    }

    public void Release(PgId group)
    {
        _places.Remove(group);
        _lookedAt = TimeSpan.FromDays(-1); // the next one need not wait
    }

    /// <summary>See <see cref="OsdDaemon.RequestScrub"/>.</summary>
    public bool Request(PgId group, bool deep, bool repair, OsdId trusted)
    {
        if (groups.Find(group) is not { IsPrimary: true } found)
        {
            return false;
        }

        found.Scrubber.Request(new ScrubWish(!deep && !repair, deep, repair, trusted));
        _lookedAt = TimeSpan.FromDays(-1);
        return true;
    }

    public void Tick()
    {
        if (state.Now - _lookedAt < s_look || _places.Count >= state.Options.ScrubGroups)
        {
            return;
        }

        _lookedAt = state.Now;
        long now = UnixMilliseconds;
        var due = new List<(long Urgency, PgId Id)>();
        int busy = _places.Count;
        foreach (PlacementGroup group in groups.All)
        {
            if (group.Scrubber.Current is not null && !_places.Contains(group.Id))
            {
                busy++; // its turn here comes after that of others
            }
            else if (group.IsPrimary && group.Scrubber.IsDue(now, out long urgency))
            {
                due.Add((urgency, group.Id));
            }
        }

        due.Sort();
        foreach ((_, PgId id) in due.Take(state.Options.ScrubGroups - busy))
        {
            groups.Find(id)!.Scrubber.Start(now);
        }
    }
}

/// <summary>What scrub knows of a PG.</summary>
/// <param name="LastScrub">End of the last scrub, in milliseconds since the Unix epoch.</param>
/// <param name="LastDeepScrub">End of the last deep scrub, in milliseconds since the Unix epoch.</param>
/// <param name="Errors">Objects found wrong and not repaired.</param>
/// <param name="IsPending">A scrub is under way or was asked for.</param>
public readonly record struct ScrubStatus(long LastScrub, long LastDeepScrub, long Errors, bool IsPending);
