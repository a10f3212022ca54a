namespace Storage.Monitor.Status;

/// <summary>The words of which a PG's state is made.</summary>
public static class PgStates
{
    /// <summary>All of them, in order; the last ones are the monitors' own.</summary>
    public static IReadOnlyList<string> Words { get; } =
    [
        "active",
        "backfill_toofull",
        "backfill_wait",
        "backfilling",
        "clean",
        "creating",
        "deep",
        "degraded",
        "down",
        "incomplete",
        "inconsistent",
        "peered",
        "peering",
        "readonly",
        "recovering",
        "recovery_toofull",
        "recovery_unfound",
        "recovery_wait",
        "remapped",
        "repair",
        "scrubbing",
        "snaptrim",
        "snaptrim_wait",
        "undersized",
        "stale",
        "unknown",
    ];
}
