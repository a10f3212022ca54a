using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Background work that reads metadata in small steps. A step waits for its turn and for its
/// fetches.</summary>
/// <param name="state">The daemon's.</param>
/// <param name="work">Gives turns.</param>
internal abstract class ReadingWork(OsdState state, BackgroundWork work) : WorkItem
{
    /// <summary>Ids that one step looks at.</summary>
    protected const int IdsPerStep = 64;

    private const int StepCostBytes = 256 << 10;

    private readonly WorkOwner _owner = new();
    private FetchRounds? _fetches;

    /// <summary>Called after each step, from the loop.</summary>
    public Action Stepped { get; set; } = static () => { };

    /// <summary>Queues a step if there is something to do, unless one is under way.</summary>
    public void Pump()
    {
        if (!IsQueued && !IsRunning && Prepare())
        {
            work.Schedule(_owner, this, WorkClass.Trim, StepCostBytes);
        }
    }

    public override bool IsLong => true;

    /// <summary>Chooses the next step; false if there is none.</summary>
    protected abstract bool Prepare();

    /// <summary>Fetches what the step reads. Anything may have changed since it was chosen.</summary>
    protected abstract void Fetch(FetchWait wait);

    /// <summary>Takes the step. Anything may have changed since it was chosen.</summary>
    protected abstract void Step();

    protected internal sealed override bool Run()
    {
        _fetches ??= new FetchRounds(OnFetched);
        if (!_fetches.TryPass(this, static (self, wait) => self.Fetch(wait)))
        {
            return false;
        }

        Step();
        state.Loop.Post(static self => ((ReadingWork)self!).Stepped(), this);
        return true;
    }

    private void OnFetched()
    {
        if (state.IsRunning && Run())
        {
            work.Finish(this);
        }
    }
}
