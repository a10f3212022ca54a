using Storage.Simulation.Running;

namespace Storage.Simulation.Targets;

/// <summary>What is known of one host's registration, and of the block to which it alone writes rising numbers.
/// </summary>
/// <param name="number">From 0.</param>
internal sealed class HostModel(int number)
{
    private long _issued;
    private long _fencedIn = -1; // the value of Registrations for which a preemption was answered
    private object? _fencedBy;
    private long? _frozenAt;
    private int _openPreemptions;

    public int Number => number;

    public string Name { get; } = $"host{number}";

    public ulong Key => 0xA0UL + (ulong)number;

    /// <summary>The highest number that was read from its block, or whose write was acknowledged.</summary>
    public long Written { get; private set; }

    /// <summary>Counts the attempts to register.</summary>
    public long Registrations { get; private set; }

    /// <summary>Its last attempt to register has had no answer, so it may take effect at any time.</summary>
    public bool IsRegistering { get; set; }

    /// <summary>Counts the attempts to preempt it.</summary>
    public long Preemptions { get; private set; }

    /// <summary>Whether an attempt to preempt it is under way.</summary>
    public bool IsBeingPreempted => _openPreemptions > 0;

    /// <summary>It was preempted, and has not tried to register since.</summary>
    public bool IsFenced => _fencedIn == Registrations;

    public long NextNumber() => ++_issued;

    public void BeginRegistering() => (Registrations, IsRegistering, _frozenAt) = (Registrations + 1, true, null);

    /// <summary>Another host sends a preemption.</summary>
    /// <returns>What to pass to <see cref="Preempted"/>.</returns>
    public long BeginPreemption()
    {
        (Preemptions, _openPreemptions) = (Preemptions + 1, _openPreemptions + 1);
        return IsRegistering ? -1 : Registrations;
    }

    /// <summary>A gateway has carried the preemption out.</summary>
    public void Preempted(long began, object gateway)
    {
        if (began == Registrations)
        {
            (_fencedIn, _fencedBy) = (began, gateway);
        }
    }

    public void EndPreemption() => _openPreemptions--;

    /// <summary>A gateway has completed a write. Another gateway than the preempting one may learn late of a write that
    /// was in time, so for that one only reads can tell.</summary>
    /// <param name="wasFenced">The host was fenced when it sent the write, and has not tried to register since.</param>
    /// <param name="gateway">The gateway.</param>
    public void CheckWrite(bool wasFenced, object gateway)
    {
        if (wasFenced || (IsFenced && gateway == _fencedBy))
        {
            throw new SimulationFailedException($"a write of {Name} succeeds after it was preempted");
        }
    }

    /// <summary>Its block has had a number: it was read, or its write was acknowledged.</summary>
    /// <param name="who">Who has seen it.</param>
    /// <param name="value">The number.</param>
    /// <param name="least"><see cref="Written"/> when the request was sent.</param>
    /// <param name="isFinal">A read that was sent while the host was fenced, as it still is.</param>
    public void Seen(string who, long value, long least, bool isFinal)
    {
        if (value < least || value > _issued)
        {
            throw new SimulationFailedException($"{who} has a stale read: {value} of {Name}, after {least}");
        }

        Written = Math.Max(Written, value);
        _frozenAt ??= isFinal ? value : null;
        if (Written > _frozenAt)
        {
            throw new SimulationFailedException(
                $"a write of {Name} lands after it was preempted: {Written}, and {_frozenAt} was read then"
            );
        }
    }
}
