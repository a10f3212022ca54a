using Storage.Files;

namespace Storage.Nfs;

/// <summary>
/// The time after a failover in which recorded clients reclaim their opens and locks. A dead node is often a client too,
/// so grace often runs to its end. Therefore only what could conflict with a missing client's state is held back
/// (RFC 8881, section 8.4.2.1).
/// </summary>
/// <param name="recorded">The clients of the earlier servers.</param>
/// <param name="length">For how long they are waited for.</param>
internal sealed class GracePeriod(IReadOnlyDictionary<string, ClientMarks> recorded, TimeSpan length)
{
    // A client that is still reclaiming gets more time, up to twice the length.
    private static readonly TimeSpan s_afterReclaim = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, ClientMarks> _missing = new(recorded);
    private TimeSpan _passed;
    private TimeSpan? _reclaimedAt;

    public bool IsActive => _missing.Count > 0;

    /// <summary>Nothing is reclaimed any more. The missing clients still count until their records are removed.</summary>
    public bool IsOver { get; private set; }

    public IEnumerable<string> Missing => _missing.Keys;

    /// <summary>Whether a missing client may have state of some kind.</summary>
    public bool Awaits(ClientMarks marks) => IsActive && _missing.Values.Any(had => (had & marks) != ClientMarks.None);

    /// <summary>Says whether a client may reclaim state of some kinds.</summary>
    public NfsStatus JudgeReclaim(Nfs4Client client, ClientMarks marks)
    {
        if (IsOver || client.HasReclaimed || !_missing.TryGetValue(client.Name, out ClientMarks had))
        {
            return NfsStatus.NoGrace;
        }

        _reclaimedAt = _passed;
        return had.HasFlag(marks) ? NfsStatus.Ok : NfsStatus.ReclaimBad;
    }

    /// <summary>A client has reclaimed all that it wants, or has lost its record.</summary>
    public void Forget(string name) => _missing.Remove(name);

    public void Tick(TimeSpan passed)
    {
        _passed += passed;
        IsOver |= _passed >= 2 * length || (_passed >= length && !(_passed - _reclaimedAt < s_afterReclaim));
    }
}
