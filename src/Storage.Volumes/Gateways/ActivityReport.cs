using System.Collections.Concurrent;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>Tells the cluster once a second what a gateway's clients do with the volumes of one pool, for
/// <c>volume top</c>. Costs nothing while they do nothing. Lives on the client's loop.</summary>
internal sealed class ActivityReport(
    IObjectClient client,
    TimeProvider time,
    long pool,
    string gateway,
    ConcurrentDictionary<long, Task> clearings
)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(900); // with every other sign of life

    private readonly HashSet<ulong> _shown = [];
    private Task _work = Task.CompletedTask;
    private long _last = time.GetTimestamp();
    private ulong _reports;
    private bool _isCleared;

    /// <summary>Reports, if it is time to.</summary>
    /// <param name="open">Volumes of the pool that are open.</param>
    public void Update(IEnumerable<VolumeRegistration> open)
    {
        if (time.GetElapsedTime(_last) < s_period || !_work.IsCompleted)
        {
            return;
        }

        _last = time.GetTimestamp();
        _reports++;
        var operation = new ObjectOperation();
        HashSet<ulong> idle = [.. _shown];
        foreach (VolumeRegistration entry in open)
        {
            (LoadCounts counts, TimeSpan period) = entry.Load.Take();
            if (counts.Reads + counts.Writes > 0)
            {
                var activity = new VolumeActivity(
                    entry.Session,
                    gateway,
                    entry.Volume.Info.Name.ToString(),
                    _reports,
                    period,
                    counts
                );
                operation.Add(
                    OperationCode.SetOmap,
                    key: VolumeActivity.KeyOf(entry.Session),
                    value: activity.Encode()
                );
                idle.Remove(entry.Session);
                _shown.Add(entry.Session);
            }
        }

        foreach (ulong session in idle)
        {
            operation.Add(OperationCode.RemoveOmap, key: VolumeActivity.KeyOf(session));
            _shown.Remove(session);
        }

        if (operation.Count > 0)
        {
            _work = SendAsync(operation);
        }
    }

    /// <summary>A volume is closed.</summary>
    /// <param name="session">The gateway's session with it.</param>
    public void Forget(ulong session)
    {
        if (_shown.Remove(session))
        {
            SendAsync(new ObjectOperation().Add(OperationCode.RemoveOmap, key: VolumeActivity.KeyOf(session))).Watch();
        }
    }

    private async Task SendAsync(ObjectOperation operation)
    {
        try
        {
            if (!_isCleared)
            {
                _isCleared = true;
                await ClearOnceAsync();
            }

            using OperationResult result = await client.ExecuteAsync(pool, VolumeActivity.ObjectName, operation);
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // Figures of one second are missing.
        }
    }

    // The loop that reports first clears for all. The others wait, or it would take their reports for old ones.
    private async ValueTask ClearOnceAsync()
    {
        var own = new TaskCompletionSource();
        Task clearing = clearings.GetOrAdd(pool, own.Task);
        try
        {
            await (clearing == own.Task ? ForgetEarlierLivesAsync() : clearing);
        }
        finally
        {
            own.SetResult();
        }
    }

    private async Task ForgetEarlierLivesAsync()
    {
        var operation = new ObjectOperation();
        foreach (VolumeActivity left in await VolumeActivity.ListAsync(client, pool, default))
        {
            if (left.Gateway == gateway && !_shown.Contains(left.Session))
            {
                operation.Add(OperationCode.RemoveOmap, key: VolumeActivity.KeyOf(left.Session));
            }
        }

        if (operation.Count > 0)
        {
            using OperationResult result = await client.ExecuteAsync(pool, VolumeActivity.ObjectName, operation);
        }
    }
}
