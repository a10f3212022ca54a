using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Vhost;

/// <summary>Finds the words for a guest's requests that wait or fail although their volume is open. Used on the loop;
/// any thread may read the properties.</summary>
internal sealed class DiskTrouble(VhostLoop home, IReadOnlyList<VirtQueue> queues) : IDisposable
{
    private readonly Dictionary<int, string> _brokenQueues = [];
    private readonly Dictionary<int, ushort> _oldestRequests = []; // by queue, as of the last look
    private ILoopTimer? _look;

    /// <summary>Why a queue is not served; null if all are.</summary>
    public string? Breakage { get; private set; }

    /// <summary>Says that a request has been under way for long; null if none has.</summary>
    public string? Stall { get; private set; }

    /// <summary>The last request that the volume has failed; null if none has since the disk was started.</summary>
    public string? LastFailure { get; private set; }

    public void OnBroken(VirtQueue queue, string reason)
    {
        _brokenQueues[queue.Number] = reason;
        Breakage ??= reason;
    }

    public void OnStopped(VirtQueue queue)
    {
        _brokenQueues.Remove(queue.Number);
        (Breakage, LastFailure) = (_brokenQueues.Values.FirstOrDefault(), null);
    }

    public void OnFailed(VirtioRequest request, ResultCode result) =>
        LastFailure =
            $"a request has failed ({request.Operation}: {result})"
            + (result == ResultCode.Invalid ? "" : "; see 'storage health --detail'");

    /// <summary>Requests are under way.</summary>
    public void Watch() =>
        _look ??= home.Loop.Schedule(home.Options.SlowAfter, static self => ((DiskTrouble)self!).Look(), this);

    public void Dispose() => _look?.Cancel();

    private void Look()
    {
        bool isStalled = queues.Any(queue =>
            queue.Active > 0 && _oldestRequests.TryGetValue(queue.Number, out ushort then) && then == queue.Answered
        );
        Stall = isStalled
            ? "its requests wait for OSDs ('storage health --detail'), for the volume's lock ('storage volume info') "
                + "or for its limits ('storage volume qos')"
            : null;
        _oldestRequests.Clear();
        _look = null;
        foreach (VirtQueue queue in queues.Where(queue => queue.Active > 0))
        {
            _oldestRequests[queue.Number] = queue.Answered;
            Watch();
        }
    }
}
