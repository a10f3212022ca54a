using Storage.Files;

namespace Storage.Nfs;

/// <summary>
/// The time after a failover in which recorded clients reclaim their opens and locks. A dead node is often a client
/// too, so grace often runs to its end. Therefore only what could conflict with a missing client's state is held back
/// (RFC 8881, section 8.4.2.1).
/// </summary>
/// <param name="recorded">The clients of the earlier servers.</param>
internal sealed class GracePeriod(IReadOnlyDictionary<string, ReclaimRight> recorded)
{
    // A client that is still reclaiming gets more time, up to twice the length.
    private static readonly TimeSpan s_afterReclaim = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, ReclaimRight> _missing = new(recorded);

    // The clients renew by the lease of their last server, whatever this one's is.
    private readonly TimeSpan _length = 1.5 * recorded.Values.Select(one => one.Lease).DefaultIfEmpty().Max();
    private TimeSpan _passed;
    private TimeSpan? _reclaimedAt;

    public bool IsActive => _missing.Count > 0;

    /// <summary>Nothing is reclaimed any more. The missing clients still count until their records are
    /// removed.</summary>
    public bool IsOver { get; private set; }

    public IEnumerable<string> Missing => _missing.Keys;

    /// <summary>Whether a missing client may have state of some kind.</summary>
    public bool Awaits(ClientMarks marks) =>
        IsActive && _missing.Values.Any(had => (had.Marks & marks) != ClientMarks.None);

    /// <summary>Whether a missing client has this name, and is neither this one nor an earlier life of it.</summary>
    public bool AwaitsNamesake(string name, ulong verifier, ulong hostHash) =>
        _missing.TryGetValue(name, out ReclaimRight had) && had.Verifier != verifier && had.HostHash != hostHash;

    /// <summary>Says whether a client may reclaim state of some kinds.</summary>
    public NfsStatus JudgeReclaim(Nfs4Client client, ClientMarks marks)
    {
        if (IsOver || client.HasReclaimed || !_missing.TryGetValue(client.Name, out ReclaimRight had))
        {
            // After NO_GRACE Linux gives up all its other reclaims, which behind a front concern other shares too.
            return client.Introduction is null || client.HasReclaimed ? NfsStatus.NoGrace : NfsStatus.ReclaimBad;
        }

        _reclaimedAt = _passed;
        return had.Marks.HasFlag(marks) ? NfsStatus.Ok : NfsStatus.ReclaimBad;
    }

    /// <summary>A client has reclaimed all that it wants, or has lost its record.</summary>
    public void Forget(string name) => _missing.Remove(name);

    public void Tick(TimeSpan passed)
    {
        _passed += passed;
        IsOver |= _passed >= 2 * _length || (_passed >= _length && !(_passed - _reclaimedAt < s_afterReclaim));
    }
}
