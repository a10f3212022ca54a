namespace Storage.ObjectStore;

/// <summary>The wait of a piece of work that is simply tried again when its fetches have ended. Loop only.</summary>
/// <param name="retry">Tries the work again.</param>
public sealed class FetchRounds(Action retry) : FetchWait
{
    private int _rounds;

    /// <summary>Asks for what the next step of the work needs.</summary>
    /// <typeparam name="TState">What <paramref name="fetch"/> needs to know.</typeparam>
    /// <param name="state">Handed to <paramref name="fetch"/>, so that it need not capture anything.</param>
    /// <param name="fetch">Starts the fetches, for the wait that it is given.</param>
    /// <returns>True if the step can run now. False if it has to wait: the retry will be called.</returns>
    public bool TryPass<TState>(TState state, Action<TState, FetchWait> fetch)
    {
        ArgumentNullException.ThrowIfNull(fetch);
        if (IsPending)
        {
            return false;
        }

        if (_rounds < MostRounds)
        {
            fetch(state, this);
        }

        _rounds = IsPending ? _rounds + 1 : 0;
        return !IsPending;
    }

    /// <inheritdoc/>
    protected override void OnFetched() => retry();
}
