using System.Text;
using Storage.Monitor;
using Storage.Reactor.Files;

namespace Storage.Daemons.Monitors;

/// <summary>Knows whether the cluster has sent this monitor away. Such a monitor finds no quorum, and must not tell
/// the receivers that the cluster has none. Files in its folder keep that for a start at which nobody answers: one for
/// a removal, which is final, and one for a refused identity, which may be taken again. Safe for concurrent use.
/// </summary>
/// <param name="folder">The monitor's folder.</param>
/// <param name="time">Measures how long refusals have lasted.</param>
/// <param name="warn">Writes to the daemon's log.</param>
internal sealed class Dismissal(string folder, TimeProvider time, Action<string> warn)
{
    // The monitor dials again every second or so. A new key reaches it within moments, so it waits for that.
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(15);

    private readonly Lock _lock = new();
    private bool _isRefused = File.Exists(RefusalFile(folder));
    private (string Why, long First, long Last)? _refusals;
    private (string Why, long At)? _removal;

    /// <summary>Whether this monitor must raise no alarm.</summary>
    public bool IsSilenced
    {
        get
        {
            lock (_lock)
            {
                return _isRefused || _removal is not null;
            }
        }
    }

    /// <summary>Keeps a monitor from starting that has learnt of its removal in an earlier life.</summary>
    /// <exception cref="MonitorRemovedException">It has.</exception>
    public void RequireMember()
    {
        string file = MonitorStore.RemovalFile(folder);
        if (File.Exists(file))
        {
            throw new MonitorRemovedException(File.ReadAllText(file).Trim());
        }
    }

    /// <summary>The monitor has learnt of its removal.</summary>
    public void OnRemoved(MonitorRemovedException removal)
    {
        lock (_lock)
        {
            _removal ??= (removal.Message, time.GetTimestamp());
            Keep(MonitorStore.RemovalFile(folder), removal.Message);
        }
    }

    /// <summary>Takes a <see cref="Messaging.Tcp.TcpTransport.Disowned"/>, and no other refusal: a certificate that has
    /// ended, or a failure of TLS, may hit all monitors at once, and then the alarm is true.</summary>
    public void OnRefused(string why)
    {
        lock (_lock)
        {
            long now = time.GetTimestamp();
            _refusals = (why, IsBeingRefused ? _refusals!.Value.First : now, now);
        }
    }

    /// <summary>To be called every second.</summary>
    /// <param name="hasLeader">Whether the monitor is in touch with a leader.</param>
    /// <param name="owesMessage">Whether a receiver has yet to hear that this monitor's alarm is over. That is waited
    /// for, but not for long.</param>
    /// <returns>Why the monitor has to end now; null if it goes on.</returns>
    public string? Judge(bool hasLeader, bool owesMessage)
    {
        lock (_lock)
        {
            if (_removal is var (removed, at))
            {
                return !owesMessage || time.GetElapsedTime(at) >= s_patience ? removed : null;
            }

            if (hasLeader)
            {
                _refusals = null;
                if (_isRefused)
                {
                    _isRefused = false;
                    File.Delete(RefusalFile(folder));
                }
            }

            if (!IsBeingRefused || _refusals is not var (why, first, _))
            {
                return null;
            }

            if (!_isRefused)
            {
                _isRefused = true;
                Keep(RefusalFile(folder), why);
            }

            return time.GetElapsedTime(first) >= s_patience
                ? $"{why}. This node is no part of the cluster any more. To use it again, run 'storage node stop', "
                    + "empty its folder, and join with a new token"
                : null;
        }
    }

    private bool IsBeingRefused => _refusals is { } seen && time.GetElapsedTime(seen.Last) < s_fresh;

    private static string RefusalFile(string folder) => Path.Combine(folder, "refused");

    private void Keep(string file, string why)
    {
        try
        {
            WholeFile.Replace(file, Encoding.UTF8.GetBytes(why + "\n"));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            warn($"the next start will not know that the cluster has sent this monitor away: {e.Message}");
        }
    }
}
