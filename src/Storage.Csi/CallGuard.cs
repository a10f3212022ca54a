using System.Collections.Concurrent;

namespace Storage.Csi;

/// <summary>Lets one call at a time work on a subject. A caller that has timed out repeats its call while the first
/// may still run. Any thread may use the guard.</summary>
internal sealed class CallGuard
{
    private readonly ConcurrentDictionary<string, bool> _busy = new(StringComparer.Ordinal);

    /// <summary>Claims a subject until the result is disposed of.</summary>
    /// <param name="subject">In words, as in <c>volume 1234</c>.</param>
    /// <exception cref="RpcException">ABORTED: another call works on it.</exception>
    public IDisposable Enter(string subject) =>
        _busy.TryAdd(subject, true)
            ? new Claim(this, subject)
            : throw CsiErrors.Of(StatusCode.Aborted, $"another call works on {subject}; repeat this one later");

    /// <summary>Claims a volume.</summary>
    public IDisposable Enter(VolumeId volume) => Enter($"volume {volume}");

    private sealed class Claim(CallGuard guard, string subject) : IDisposable
    {
        public void Dispose() => guard._busy.TryRemove(subject, out _);
    }
}
