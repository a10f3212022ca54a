using Storage.Simulation.Running;

namespace Storage.Simulation.Targets;

/// <summary>
/// What is known of the block in which all hosts count. A value has the count in its upper half and the number of the
/// attempt that wrote it in the lower half. So two attempts that both made the same count can be told apart, also if
/// neither was answered.
/// </summary>
internal sealed class CounterModel
{
    private readonly Dictionary<long, long> _winners = new() { [0] = 0 }; // by count
    private readonly HashSet<long> _possible = [0];
    private long _attempts;

    /// <summary>The highest count that anybody has seen or was acknowledged.</summary>
    public long Count { get; private set; }

    /// <summary>Begins an attempt to raise the count that was read.</summary>
    /// <returns>The value to write.</returns>
    public long Begin(long read)
    {
        long value = ((CountOf(read) + 1) << 32) | ++_attempts;
        _possible.Add(value);
        return value;
    }

    /// <summary>The block has had a value: it was read, or its write was acknowledged.</summary>
    /// <param name="who">Who has seen it.</param>
    /// <param name="value">The value.</param>
    /// <param name="least">The <see cref="Count"/> when the request was sent.</param>
    public void Seen(string who, long value, long least)
    {
        long count = CountOf(value);
        if (!_possible.Contains(value))
        {
            throw new SimulationFailedException($"{who} reads the count {value:x}, which was refused or never written");
        }

        if (!_winners.TryAdd(count, value) && _winners[count] != value)
        {
            throw new SimulationFailedException($"a count is lost: {who} has {value:x} beside {_winners[count]:x}");
        }

        Count =
            count >= least
                ? Math.Max(Count, count)
                : throw new SimulationFailedException($"{who} has a stale read: the count {count} after {least}");
    }

    /// <summary>An attempt was told that it has written nothing.</summary>
    public void Refused(string who, long value, bool isMiscompare)
    {
        _possible.Remove(value);
        if (_winners.GetValueOrDefault(CountOf(value)) == value)
        {
            throw new SimulationFailedException($"a count is doubled: {who} is refused {value:x}, which was read");
        }

        if (isMiscompare && !_possible.Any(other => CountOf(other) == CountOf(value)))
        {
            throw new SimulationFailedException($"{who} is told of a miscompare for {value:x}, and nobody was faster");
        }
    }

    private static long CountOf(long value) => value >> 32;
}
