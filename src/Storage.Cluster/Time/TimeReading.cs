using Storage.Wire;

namespace Storage.Cluster;

/// <summary>How well the cluster's time is known. The numbers are on the wire.</summary>
public enum TimeState : byte
{
    /// <summary>No monitor has told the time yet.</summary>
    Unknown = 0,

    /// <summary>The time is carried on from an earlier agreement, but no majority has confirmed it lately.</summary>
    Unconfirmed = 1,

    /// <summary>Most monitors' clocks agree with each other.</summary>
    Agreed = 2,
}

/// <summary>What the monitors say of the time at one moment. Encoded, it is the state u8, the three times as ticks
/// of 100 ns, i64 each, and <see cref="IsContradicted"/> and <see cref="IsResumed"/> as a byte each.</summary>
/// <param name="State">How well the time is known.</param>
/// <param name="Kept">The time that the monitors keep. It runs evenly, and does not follow a leap of their clocks
/// until that is accepted.</param>
/// <param name="Leap">How far most monitors' clocks have leapt away from <paramref name="Kept"/>; zero if they have
/// not.</param>
/// <param name="Wait">How long it takes until that leap is accepted, unless it <see cref="IsHeld"/>.</param>
public readonly record struct TimeReading(
    TimeState State,
    DateTimeOffset Kept,
    TimeSpan Leap = default,
    TimeSpan Wait = default
)
{
    /// <summary>No clock shows a later time: those of Linux end in the year 2262. The limit keeps all sums within the
    /// calendar.</summary>
    public const long LatestUnixMilliseconds = 1000 * 365 * TimeSpan.MillisecondsPerDay;

    private const long MostTicks = LatestUnixMilliseconds * TimeSpan.TicksPerMillisecond;

    /// <summary>A longer time without any monitor cannot be told from a leap of the clocks.</summary>
    public static TimeSpan LongestOutage { get; } = TimeSpan.FromHours(1);

    /// <summary>Whether the other daemons' clocks have mostly not made the leap.</summary>
    public bool IsContradicted { get; init; }

    /// <summary>Whether the kept time was taken from the monitors' record at their start, and no clocks have agreed
    /// with it since. It then lacks the time for which no monitor ran.</summary>
    public bool IsResumed { get; init; }

    /// <summary>Whether no wait ends the leap, but only an operator. What is dated too early expires too early, so the
    /// time goes back by itself no further than a start of the monitors can have put it ahead.</summary>
    public bool IsHeld => IsContradicted || Leap < -LongestOutage;

    /// <summary>Whether the kept time may lag by any length for as long as the leap lasts, so that a later clock is the
    /// better guess.</summary>
    public bool MayLag => IsResumed && IsHeld;

    /// <summary>Reads a length of time in ticks.</summary>
    /// <exception cref="MalformedDataException">The bytes end, or it is longer than 1000 years.</exception>
    public static TimeSpan ReadSpan(ref WireReader reader) =>
        reader.ReadInt64() is > -MostTicks and < MostTicks and var ticks
            ? new TimeSpan(ticks)
            : throw new MalformedDataException("a length of time exceeds 1000 years");

    /// <summary>Reads a reading.</summary>
    /// <exception cref="MalformedDataException">The bytes are no reading.</exception>
    public static TimeReading Decode(ref WireReader reader)
    {
        (var state, long kept) = ((TimeState)reader.ReadByte(), reader.ReadInt64());
        (TimeSpan leap, TimeSpan wait) = (ReadSpan(ref reader), ReadSpan(ref reader));
        return state <= TimeState.Agreed && IsTime(kept) && IsTime(kept + leap.Ticks) && wait >= TimeSpan.Zero
            ? new TimeReading(state, new DateTimeOffset(kept, TimeSpan.Zero), leap, wait)
            {
                IsContradicted = reader.ReadBoolean(),
                IsResumed = reader.ReadBoolean(),
            }
            : throw new MalformedDataException("a reading of the cluster's time is out of range");
    }

    /// <summary>Writes the reading.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte((byte)State);
        writer.WriteInt64(Kept.UtcTicks);
        writer.WriteInt64(Leap.Ticks);
        writer.WriteInt64(Wait.Ticks);
        writer.WriteBoolean(IsContradicted);
        writer.WriteBoolean(IsResumed);
    }

    /// <summary>How far a wall clock is ahead. During a leap nobody knows which of the two times is right, so the
    /// nearer one counts.</summary>
    public TimeSpan ErrorOf(DateTimeOffset clock) =>
        State == TimeState.Unknown ? TimeSpan.Zero
        : (clock - Kept).Duration() <= (clock - Kept - Leap).Duration() ? clock - Kept
        : clock - Kept - Leap;

    private static bool IsTime(long ticks) =>
        ticks > DateTimeOffset.UnixEpoch.UtcTicks - MostTicks && ticks < DateTimeOffset.UnixEpoch.UtcTicks + MostTicks;
}
