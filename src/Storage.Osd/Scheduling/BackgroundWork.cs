using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Gives background work its turns: one scheduler for all placement groups of the disk.</summary>
internal sealed class BackgroundWork : IBackgroundTurns
{
    private readonly OsdState _state;
    private readonly WorkScheduler _work = new(WorkProfile.Balanced, CapacityController.Initial);
    private readonly CapacityController _capacity = new();
    private ILoopTimer? _timer;
    private TimeSpan _timerAt = TimeSpan.MaxValue;
    private TimeSpan _nextPause;
    private bool _isDeferred;
    private bool _isYielding;

    public BackgroundWork(OsdState state)
    {
        _state = state;
        _work.MostWindow = state.Options.MostBackgroundBytes;
    }

    /// <summary>Work that had not ended after seconds; counted since the start.</summary>
    public long Overdue => _work.Overdue;

    /// <summary>Of what is under way.</summary>
    public long RunningCost => _work.RunningCost;

    public bool ClientsActive => _work.ClientsActive(_state.Now);

    private bool IsWanted =>
        _work.RunningCost > 0
        || _work.Queued(WorkClass.Recovery) > 0
        || _work.Queued(WorkClass.Backfill) > 0
        || _work.Queued(WorkClass.Scrub) > 0
        || _work.Queued(WorkClass.Trim) > 0;

    public void AccountClient(int bytes) => _work.OnClient(bytes, _state.Now);

    /// <summary>A client's operation was answered: how long that took tells what background work does to
    /// clients.</summary>
    /// <param name="arrived">When the operation came.</param>
    public void OnClientAnswered(TimeSpan arrived) => _capacity.OnClientDone(arrived, _state.Now, IsWanted);

    public void Schedule(WorkOwner group, WorkItem item, WorkClass workClass, int bytes)
    {
        _work.Submit(group, item, workClass, bytes, _state.Now);
        Defer();
    }

    public void Finish(WorkItem item)
    {
        _work.Finish(item, _state.Now);
        Defer();
    }

    public void Cancel(WorkItem item)
    {
        _work.Cancel(item);
        Defer();
    }

    public void CancelWork(WorkOwner group)
    {
        if (!group.IsEmpty)
        {
            _work.CancelAll(group);
            Defer();
        }
    }

    public void ApplySettings() => _work.Profile = WorkProfile.Find(_state.Options.WorkProfileName);

    // At the end of the pass: what called us is done with its own state by then, and one look serves all that came in.
    private void Defer()
    {
        if (!_isDeferred && _state.IsRunning)
        {
            _isDeferred = true;
            _state.Loop.Defer(static state => ((BackgroundWork)state!).OnDeferred(), this);
        }
    }

    private void OnDeferred()
    {
        _isDeferred = false;
        Dispatch();
    }

    private void OnNextPass()
    {
        _isYielding = false;
        Dispatch();
    }

    private void Dispatch()
    {
        if (!_state.IsRunning || _isYielding)
        {
            return;
        }

        TimeSpan now = _state.Now;
        PauseForMeasuring(now);
        _capacity.Step(_work.Profile.LatencyFactor, _work.IsHeldBack, now);
        _work.Capacity = _capacity.Capacity;
        while (_state.IsRunning && _work.TryDispatch(now, out WorkItem? item))
        {
            // A disk that stages commits copies before it has written them, so their end does not slow the next down.
            if (item!.Class is WorkClass.Recovery or WorkClass.Backfill && _state.Backlogs.Own is > 0 and byte backlog)
            {
                _work.PauseUntil(now + BacklogPace.TimeFor(item.Cost, backlog));
            }

            if (item.Run())
            {
                _work.Finish(item, now);
            }

            if (item.IsLong)
            {
                // All PGs may have such an item at once, as after a split or the removal of a pool.
                _isYielding = true;
                _state.Loop.Post(static state => ((BackgroundWork)state!).OnNextPass(), this);
                return;
            }
        }

        ArmTimer(now);
    }

    private void PauseForMeasuring(TimeSpan now)
    {
        if (now < _nextPause || !_work.ClientsActive(now))
        {
            return;
        }

        long ticks = _state.Loop.TimeProvider.GetUtcNow().UtcTicks % TimeSpan.TicksPerSecond;
        if (_nextPause > TimeSpan.Zero && ticks < CapacityController.Pause.Ticks)
        {
            _work.PauseUntil(now + CapacityController.Pause);
            _capacity.OnPause(now);
        }

        _nextPause = now + TimeSpan.FromTicks(TimeSpan.TicksPerSecond - ticks);
    }

    private void ArmTimer(TimeSpan now)
    {
        TimeSpan at = _work.NextAt(now);
        if (at == TimeSpan.MaxValue)
        {
            return;
        }

        TimeSpan least = now + TimeSpan.FromMilliseconds(1);
        at = at < least ? least : at;
        if (_timer is not null && _timerAt <= at && _timerAt > now)
        {
            return;
        }

        _timer?.Cancel();
        _timerAt = at;
        _timer = _state.Loop.Schedule(at - now, static state => ((BackgroundWork)state!).OnTimer(), this);
    }

    private void OnTimer()
    {
        _timer = null;
        _timerAt = TimeSpan.MaxValue;
        Dispatch();
    }
}
