using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What a copy knows of its PG's past; part of a <see cref="GroupView"/>.</summary>
public readonly struct HistoryView
{
    private readonly PgHistory _history;

    internal HistoryView(PgHistory history) => _history = history;

    /// <summary>The past is known from this epoch on.</summary>
    public Epoch KnownFrom => _history.KnownFrom;

    /// <summary>The newest interval that all acting OSDs are known to have started.</summary>
    public Epoch LastEpochStarted => _history.LastEpochStarted;

    /// <summary>The newest interval in which all copies were complete; what came before is forgotten.</summary>
    public Epoch LastEpochClean => _history.LastEpochClean;

    /// <summary>Some of the past that matters is unknown.</summary>
    public bool HasGap => _history.HasGap;

    /// <summary>Intervals since the last clean one that may have accepted writes, oldest first.</summary>
    public IReadOnlyList<PastInterval> Past => _history.Past;
}
