using Storage.Gateway;

namespace Storage.Nfs;

/// <summary>Limits the memory of the calls that a front has passed on to each share. The connections to a front have
/// one budget together, which a share that does not answer would otherwise use up.</summary>
internal sealed class ShareLoads(TimeProvider time)
{
    private const long MostBytes = RequestMemory.LeastBytes;

    // Calls up to this cost are those that a connection's own memory holds.
    private const int SmallCall = 2 * RpcLimits.UsualPayload;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);

    private readonly Dictionary<Guid, long> _bytes = [];
    private TaskCompletionSource? _freed;

    /// <summary>Waits a little until a share has room for a call.</summary>
    /// <param name="link">Leads to the share.</param>
    /// <param name="call">The call.</param>
    /// <param name="mayRefuse">False for a call that may have run, which gets its turn in any case.</param>
    public async ValueTask<Turn> EnterAsync(FrontLink link, RpcCall call, bool mayRefuse)
    {
        (Guid share, int cost) = (link.Grant.Share, call.Arguments.Bytes.Length + call.ReplyBudget);
        if (cost <= SmallCall)
        {
            return default;
        }

        for (long began = time.GetTimestamp(); mayRefuse && _bytes.GetValueOrDefault(share) > MostBytes; )
        {
            if (time.GetElapsedTime(began) > s_patience)
            {
                return new Turn(null, share, 0, IsRefused: true);
            }

            await (_freed ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }

        _bytes[share] = _bytes.GetValueOrDefault(share) + cost;
        return new Turn(this, share, cost, IsRefused: false);
    }

    /// <summary>Lets all who wait look again. Each tick calls this too.</summary>
    public void Wake()
    {
        (TaskCompletionSource? freed, _freed) = (_freed, null);
        freed?.SetResult();
    }

    private void Leave(Guid share, int cost)
    {
        _ = (_bytes[share] -= cost) == 0 && _bytes.Remove(share);
        Wake();
    }

    /// <summary>A call's part of its share's memory.</summary>
    public readonly record struct Turn(ShareLoads? Loads, Guid Share, int Cost, bool IsRefused) : IDisposable
    {
        public void Dispose() => Loads?.Leave(Share, Cost);
    }
}
