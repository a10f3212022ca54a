namespace Storage.Nfs;

/// <summary>Lets a request wait a little for a lock or for the end of grace. A client that is refused asks again after
/// ever longer pauses, so it would often come seconds after the way was free.</summary>
internal sealed class StateWaits(TimeProvider time)
{
    // The client's other slots stay free, so that it can still unlock and renew its lease.
    private const int MostOfClient = 8;

    private static readonly TimeSpan s_longest = TimeSpan.FromSeconds(5);

    private TaskCompletionSource? _changed;
    private bool _hasEnded;

    /// <summary>Lets all who wait look again, in the order in which they came. Each tick calls this too.</summary>
    public void Wake()
    {
        (TaskCompletionSource? changed, _changed) = (_changed, null);
        changed?.SetResult();
    }

    /// <summary>The server has stopped, so no tick comes any more.</summary>
    public void End()
    {
        _hasEnded = true;
        Wake();
    }

    /// <summary>Waits while a condition holds, but not for long. The caller has to look at the condition
    /// again.</summary>
    public async ValueTask WhileAsync(Compound compound, Func<bool> isBlocked)
    {
        Nfs4Client client = compound.Client;
        if (!isBlocked() || client.Waiters >= Math.Min(MostOfClient, compound.Session!.Limits.Slots / 2))
        {
            return;
        }

        client.Waiters++;
        for (
            long began = time.GetTimestamp();
            isBlocked() && !client.IsGone && !_hasEnded && time.GetElapsedTime(began) < s_longest;

        )
        {
            await (_changed ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }

        client.Waiters--;
    }
}
