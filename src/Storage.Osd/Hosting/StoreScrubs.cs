using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Osd;

/// <summary>Has the store check what the OSD's next start needs: as often as each PG has a deep scrub, and when an
/// operator asks. Its steps take their turns with those of the scrubs.</summary>
/// <param name="state">The OSD's.</param>
/// <param name="work">Gives turns.</param>
/// <param name="isScrubTime">Whether the hour allows scrubs.</param>
/// <param name="ended">Called when a check has ended.</param>
internal sealed partial class StoreScrubs(OsdState state, BackgroundWork work, Func<bool> isScrubTime, Action ended)
    : WorkItem
{
    // No time is stored, so no clock can put a check off. Each process makes its first one when its start is well over.
    private static readonly TimeSpan s_afterStart = TimeSpan.FromMinutes(10);

    private readonly IScrubbedStore? _store = state.Store as IScrubbedStore;
    private readonly WorkOwner _owner = new();
    private TaskCompletionSource? _turn;
    private TimeSpan? _beganAt;
    private bool _isWanted;
    private bool _isUnderWay;
    private bool _isOrdered; // the one under way

    /// <summary>What is damaged and could not be mended; empty if nothing is.</summary>
    public string Damage => _store?.KnownDamage ?? "";

    /// <summary>Asks for a check, or whether it is over.</summary>
    /// <param name="anew">One that has begun already does not count. If false, one is made only if this process has
    /// had none, because the order may have gone to the process before it.</param>
    /// <returns>Whether the check is over.</returns>
    public bool Request(bool anew)
    {
        _isWanted |= _store is not null && (anew || _beganAt is null);
        return !_isWanted && !(_isUnderWay && _isOrdered);
    }

    /// <summary>Begins a check that is due.</summary>
    public void Tick()
    {
        if (_store is not null && !_isUnderWay && (_isWanted || (IsDue() && isScrubTime())))
        {
            (_isUnderWay, _isOrdered, _isWanted, _beganAt) = (true, _isWanted, false, state.Now);
            RunAsync(_store).Watch();
        }
    }

    protected internal override bool Run()
    {
        _turn!.SetResult();
        return false;
    }

    private bool IsDue()
    {
        TimeSpan interval = state.Options.DeepScrubInterval;
        return interval > TimeSpan.Zero
            && state.Map is { } map
            && (map.Flags & ClusterFlags.NoDeepScrub) == 0
            && (
                state.Now - (_beganAt ?? state.StartedAt) >= interval
                || (_beganAt is null && (Damage.Length > 0 || state.Now - state.StartedAt >= s_afterStart))
            );
    }

    private async Task RunAsync(IScrubbedStore store)
    {
        if (await store.ScrubAsync(TakeTurnAsync) is not FileFindings findings || !state.IsRunning)
        {
            return;
        }

        work.Finish(this);
        _isUnderWay = false;
        findings.Mended.ForEach(what => Log.Mended(state.Logger, state.Id, what));
        findings.Damaged.ForEach(what => Log.Damaged(state.Logger, state.Id, what));
        state.Counters.ReadErrors += findings.Mended.Count;
        state.Counters.RepairedErrors += findings.Mended.Count;
        ended();
    }

    private Task TakeTurnAsync(int bytes)
    {
        _turn = new TaskCompletionSource();
        work.Finish(this);
        work.Schedule(_owner, this, WorkClass.Scrub, bytes);
        return _turn.Task;
    }

    private static partial class Log
    {
        [LoggerMessage(62, LogLevel.Warning, "{Osd} has found and mended damage in {What}")]
        public static partial void Mended(ILogger logger, OsdId osd, string what);

        [LoggerMessage(63, LogLevel.Error, "{Osd} may not start again, because of damage in {What}")]
        public static partial void Damaged(ILogger logger, OsdId osd, string what);
    }
}
