using Storage.Invariants;

namespace Storage.ObjectStore;

/// <summary>
/// Work that waits for things to be fetched, while its loop serves others. Whoever starts a fetch for it calls
/// <see cref="Add"/>, and <see cref="Complete"/> when that fetch has ended. Loop only.
/// </summary>
/// <remarks>
/// The work asks for all that it needs, and goes on at once unless <see cref="IsPending"/>. Otherwise it asks again
/// after <see cref="OnFetched"/>, because what has arrived may show that more is needed, or may have been overtaken
/// by a change. After <see cref="MostRounds"/> waits it goes on regardless, so that it cannot starve.
/// </remarks>
public abstract class FetchWait
{
    /// <summary>How often one piece of work waits before it reads what it still lacks on the loop.</summary>
    public const int MostRounds = 5;

    /// <summary>A wait that nobody watches, to read ahead for work that is still queued.</summary>
    public static FetchWait None { get; } = new Unwatched();

    /// <summary>Fetches that have not ended.</summary>
    public int Pending { get; private set; }

    /// <summary>True while a fetch has not ended.</summary>
    public bool IsPending => Pending > 0;

    /// <summary>Counts a fetch that has begun.</summary>
    public void Add()
    {
        if (!ReferenceEquals(this, None)) // which all loops of the process share
        {
            Pending++;
        }
    }

    /// <summary>Counts a fetch that has ended. Never called within the call that began it.</summary>
    public void Complete()
    {
        if (ReferenceEquals(this, None))
        {
            return;
        }

        Invariant.Holds(Pending > 0);
        if (--Pending == 0)
        {
            OnFetched();
        }
    }

    /// <summary>The last fetch has ended.</summary>
    protected abstract void OnFetched();

    private sealed class Unwatched : FetchWait
    {
        protected override void OnFetched() { }
    }
}
