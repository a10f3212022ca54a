namespace Storage.Services;

/// <summary>The pace and the limits of schedules.</summary>
public sealed record ScheduleOptions
{
    /// <summary>The shortest time between two runs.</summary>
    public TimeSpan ShortestInterval { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>A run counts as missed when it is overdue, or has kept failing, for this long.</summary>
    public TimeSpan Grace { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>A gateway has this long for a run. Then another one fences it, and repeats the run.</summary>
    public TimeSpan Claim { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>The time before the second try. It doubles with each try, up to 32 times this.</summary>
    public TimeSpan RetryDelay { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>The runs that one gateway makes at a time in one pool.</summary>
    public int MostRunning { get; init; } = 8;

    /// <summary>The schedules of one namespace.</summary>
    public int MostPerNamespace { get; init; } = 1000;

    /// <summary>The schedules of a pool outside of its namespaces.</summary>
    public int MostPerPool { get; init; } = 50_000;
}
