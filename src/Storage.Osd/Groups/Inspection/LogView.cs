using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>One entry of a PG's log.</summary>
/// <param name="Version">Its place in the log.</param>
/// <param name="Target">The object that it changed.</param>
/// <param name="Kind">What happened to the object.</param>
/// <param name="Operation">The client's operation; the default for what the PG does itself.</param>
public readonly record struct LoggedWrite(PgVersion Version, ObjectId Target, LogEntryKind Kind, OperationId Operation)
{
    /// <summary>The version that the object has afterwards: Zero if it is gone, and an older one than the entry's if
    /// the PG has taken a forgotten write back.</summary>
    public PgVersion VersionAfter { get; private init; }

    internal static LoggedWrite Of(PgLogEntry entry) =>
        new(entry.Version, entry.Object, entry.Kind, entry.Operation) { VersionAfter = entry.VersionAfter };
}

/// <summary>A copy's log, oldest entry first; part of a <see cref="GroupView"/>.</summary>
public readonly struct LogView
{
    private readonly PgLog _log;

    internal LogView(PgLog log) => _log = log;

    /// <summary>How many entries it has.</summary>
    public int Count => _log.Count;

    /// <summary>Unpacks the entry at an index, from 0.</summary>
    public LoggedWrite this[int index] => LoggedWrite.Of(_log.Entries[index]);

    /// <summary>The version of the entry at an index, without unpacking it.</summary>
    public PgVersion VersionAt(int index) => _log.Entries.VersionAt(index);

    /// <summary>The index of the first entry after a version; <see cref="Count"/> if there is none.</summary>
    public int IndexAfter(PgVersion version) => _log.IndexAfter(version);

    /// <summary>Whether a retry of an operation would be recognised, also beyond the tail.</summary>
    public bool Recognises(OperationId operation) => _log.TryFindOperation(operation, out _);

    /// <summary>Whether a repetition that is not recognised would be refused, and not run again.</summary>
    public bool MayHaveForgotten(OperationId operation) => _log.Forgotten.MayInclude(operation, Epoch.None);

    /// <summary>The operation of the entry with a version; false if the log has no such entry.</summary>
    public bool TryFindOperationOf(PgVersion version, out OperationId operation) =>
        _log.TryFindOperationOf(version, out operation);
}
