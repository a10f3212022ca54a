using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>For the simulator: whether a restart would know what this copy has in memory.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows what scrubs found.</param>
/// <param name="receiver">Knows which objects are here in part.</param>
internal sealed class DiskComparison(
    IGroupEnvironment host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    ObjectReceiver receiver
)
{
    // What the disk's log says, as far as FindContradiction has read it.
    private readonly PgLog _mirror = new();
    private readonly List<ReadOnlyMemory<byte>> _mirrored = [];
    private (PgVersion Tail, long Objects, long Bytes) _mirrorAfter;
    private (Epoch Interval, Epoch Started, int PgCount, bool IsComplete, long First) _mirroredIn;
    private long _mirroredTo;
    private readonly List<ObjectId> _heads = [];
    private readonly Dictionary<ObjectId, (PgVersion Should, PgVersion Version, LogEntryKind Kind)> _latest = [];
    private PgVersion _latestFrom;
    private PgVersion _latestTo;
    private long _latestCuts;
    private PgVersion _duplicatesComparedTo;

    /// <summary>Lists the objects here that clients know, without snapshots, in order.</summary>
    /// <param name="heads">Emptied and filled.</param>
    public void ListHeads(List<ObjectId> heads)
    {
        heads.Clear();
        host.Store.ListObjects(state.Collection, null, int.MaxValue, heads);
        heads.RemoveAll(static id => id == GroupStore.MetaObject || id.Snapshot != ObjectId.NoSnapshot);
    }

    /// <summary>Compares what this copy has in memory with what it wrote down, and its objects with its log.</summary>
    /// <returns>The first contradiction, or null.</returns>
    public string? FindContradiction()
    {
        if (state.IsRemoved)
        {
            return null;
        }

        return CompareInfo() ?? CompareRecords() ?? CompareObjects();
    }

    private string? CompareInfo()
    {
        if (
            !host.Store.TryGetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                GroupStore.InfoAttribute,
                out ReadOnlyMemory<byte> bytes
            )
        )
        {
            return "no info on disk";
        }

        var reader = new WireReader(bytes.Span);
        PgInfo info = PgInfo.Decode(ref reader, isStored: true);
        bool isWhole = ReadMirror();
        PgLogRecord.Bring(info, _mirror, _mirrorAfter);
        return
            info.LastUpdate != state.Info.LastUpdate
            || info.LogTail != state.Info.LogTail
            || info.LastEpochStarted != state.Info.LastEpochStarted
            || info.IsComplete != state.Info.IsComplete
            || info.BackfillCursor != state.Info.BackfillCursor
            || info.Shard != state.Info.Shard
            || info.UndoAfter != state.Info.UndoAfter
            || info.Acknowledged != state.Info.Acknowledged
            || info.Objects != state.Info.Objects
            || info.Bytes != state.Info.Bytes
            ? $"on disk the copy has log {info.LogTail}..{info.LastUpdate}, started {info.LastEpochStarted}, "
                + $"complete {info.IsComplete} {info.BackfillCursor}, {info.Objects} objects, {info.Bytes} bytes; "
                + $"in memory {state.Info.LogTail}..{state.Info.LastUpdate}, {state.Info.LastEpochStarted}, "
                + $"{state.Info.IsComplete} "
                + $"{state.Info.BackfillCursor}, {state.Info.Objects}, {state.Info.Bytes}"
            : CompareLog(_mirror, isWhole);
    }

    // Reads what the disk's log got since the last look, or all of it: where it does not go on from there, and once an
    // interval.
    private bool ReadMirror()
    {
        LogRange range = host.Store.GetLog(state.Collection);
        var now = (state.Interval, state.Info.LastEpochStarted, state.Pool.PgCount, state.Info.IsComplete, range.First);
        bool isWhole = now != _mirroredIn || range.Next < _mirroredTo || _mirror.Count == 0;
        if (isWhole)
        {
            _mirroredIn = now;
            _mirroredTo = range.First;
            _mirrorAfter = default;
            _mirror.Clear();
        }

        if (_mirroredTo < range.Next)
        {
            _mirrored.Clear();
            host.Store.ReadLog(state.Collection, _mirrored);
            for (int i = (int)(_mirroredTo - range.First); i < _mirrored.Count; i++)
            {
                PgLogRecord.Apply(_mirrored[i].Span, _mirror, ref _mirrorAfter);
            }

            _mirroredTo = range.Next;
        }

        return isWhole;
    }

    // Operations beyond the log come in order of version: those that were compared once stay as they are until all is
    // read again.
    private string? CompareLog(PgLog stored, bool isWhole)
    {
        for (int i = 0; i < Math.Min(stored.Count, state.Log.Count); i++)
        {
            if (stored.Entries.Packed(i).SequenceEqual(state.Log.Entries.Packed(i)))
            {
                continue;
            }

            PgLogEntry entry = stored.Entries[i];
            PgLogEntry known = state.Log.Entries[i];
            if (
                known.Version != entry.Version
                || known.Operation != entry.Operation
                || known.Object != entry.Object
                || known.Kind != entry.Kind
                || !known.Clones.AsSpan().SequenceEqual(entry.Clones)
            )
            {
                return $"log entry {entry.Version} of {entry.Object} is on disk and not in memory";
            }
        }

        if (stored.Count != state.Log.Count)
        {
            return $"{stored.Count} log entries are on disk, {state.Log.Count} in memory";
        }

        // What the disk still has beyond these is forgotten piece by piece.
        while (stored.TryDropDuplicate(host.Options.DuplicateEntries, out _)) { }

        HashSet<DuplicateEntry>? duplicates = isWhole ? [.. stored.Duplicates] : null;
        foreach (
            DuplicateEntry duplicate in state.Log.DuplicatesAfter(isWhole ? PgVersion.Zero : _duplicatesComparedTo)
        )
        {
            _duplicatesComparedTo = duplicate.Version;
            if (
                duplicates is not null
                    ? !duplicates.Contains(duplicate)
                    : !stored.TryFindOperation(duplicate.Operation, out PgVersion version)
                        || version != duplicate.Version
            )
            {
                return $"operation {duplicate.Operation} of {duplicate.Version}, beyond the log, is in memory and "
                    + "not on disk";
            }

            if (!IsRecognised(duplicate.Operation))
            {
                return $"operation {duplicate.Operation} of {duplicate.Version} would not be recognised";
            }
        }

        return duplicates is not null && duplicates.Count > state.Log.Duplicates.Count
            ? $"{duplicates.Count} operations beyond the log are on disk, {state.Log.Duplicates.Count} in memory"
            : null;
    }

    private string? CompareRecords()
    {
        var records = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        host.Store.ListOmap(state.Collection, GroupStore.MetaObject, default, int.MaxValue, records);
        int missing = 0,
            damaged = 0,
            findings = 0,
            parts = 0;
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in records)
        {
            var keyReader = new WireReader(key.Span[1..]);
            var valueReader = new WireReader(value.Span);
            char letter = (char)key.Span[0];
            if (letter is not ('M' or 'B' or 'S' or 'T'))
            {
                continue;
            }

            ObjectId id = ObjectId.Decode(ref keyReader);
            switch (letter)
            {
                case 'M' when !state.Missing.TryGetValue(id, out PgVersion need) || need != valueReader.ReadPgVersion():
                    return $"{id} is missing on disk and not in memory";
                case 'B' when !state.Damaged.Contains(id):
                    return $"{id} is damaged on disk and not in memory";
                case 'S' when !faults.Findings.ContainsKey(id):
                    return $"{id} has a scrub's finding on disk and none in memory";
                case 'T' when !receiver.IsPart(id):
                    return $"{id} is there in part on disk and nobody knows";
                default:
                    missing += letter == 'M' ? 1 : 0;
                    damaged += letter == 'B' ? 1 : 0;
                    findings += letter == 'S' ? 1 : 0;
                    parts += letter == 'T' ? 1 : 0;
                    break;
            }
        }

        return missing != state.Missing.Count
                ? $"{missing} missing objects are on disk, {state.Missing.Count} in memory"
            : damaged != state.Damaged.Count ? $"{damaged} damaged objects are on disk, {state.Damaged.Count} in memory"
            : findings != faults.Findings.Count
                ? $"{findings} findings of scrubs are on disk, {faults.Findings.Count} in memory"
            : parts != receiver.Parts ? $"{parts} objects are there in part on disk, {receiver.Parts} in memory"
            : null;
    }

    // What no client asked for has no id of its own.
    private bool IsRecognised(Storage.Messaging.OperationId operation) =>
        operation.Client == 0 || state.Log.TryFindOperation(operation, out _);

    private string? CompareObjects()
    {
        if (state.Log.Count > 0)
        {
            LearnLatest();
        }
        else
        {
            _latest.Clear();
            _latestTo = PgVersion.Zero;
        }

        int operations = state.Log.Duplicates.Count;
        for (int i = 0; i < state.Log.Count; i++)
        {
            operations += state.Log.Entries.OperationAt(i).Sequence != 0 ? 1 : 0;
            if (!IsRecognised(state.Log.Entries.OperationAt(i)))
            {
                return $"operation {state.Log.Entries.OperationAt(i)} of {state.Log.Entries.VersionAt(i)} would "
                    + "not be recognised";
            }
        }

        if (state.Log.OperationCount != operations)
        {
            return $"{state.Log.OperationCount} operations would be recognised, and {operations} were carried out";
        }

        foreach ((ObjectId id, (PgVersion should, PgVersion version, LogEntryKind kind)) in _latest)
        {
            if (state.Missing.TryGetValue(id, out PgVersion need))
            {
                if (need != should)
                {
                    return $"{id} is missing at {need}; the log says {kind} {version}";
                }
            }
            else if (state.Info.Covers(id) && store.VersionOf(id) != should)
            {
                return $"{id} is here at {store.VersionOf(id)}, not missing; the log says {kind} {version}";
            }
        }

        ListHeads(_heads);
        foreach (ObjectId id in _heads)
        {
            if (
                state.Info.Covers(id)
                && !state.Missing.ContainsKey(id)
                && !_latest.ContainsKey(id)
                && store.VersionOf(id) > state.Info.LogTail
            )
            {
                return $"{id} is here at {store.VersionOf(id)}, which is not in the log "
                    + $"{state.Info.LogTail}..{state.Info.LastUpdate}";
            }
        }

        return null;
    }

    // What the log says last of each object: of what came since the last look, as long as the log only grew at its end
    // and lost at its beginning.
    private void LearnLatest()
    {
        PgVersion first = state.Log.Entries.VersionAt(0);
        if (state.Log.Cuts != _latestCuts || _latestTo < first)
        {
            _latest.Clear();
            _latestTo = PgVersion.Zero;
            _latestCuts = state.Log.Cuts;
        }
        else if (first != _latestFrom)
        {
            foreach ((ObjectId id, (_, PgVersion version, _)) in _latest)
            {
                if (version < first)
                {
                    _latest.Remove(id); // which a dictionary allows while it is gone through
                }
            }
        }

        _latestFrom = first;
        for (int i = state.Log.IndexAfter(_latestTo); i < state.Log.Count; i++)
        {
            PgLogEntry entry = state.Log.Entries[i];
            _latestTo = entry.Version;
            if (entry.Kind == LogEntryKind.Elsewhere)
            {
                continue;
            }

            _latest[entry.Object] = (entry.VersionAfter, entry.Version, entry.Kind);
            foreach (CloneEffect effect in entry.Clones)
            {
                _latest[entry.Object.WithSnapshot(effect.Snapshot)] = (
                    effect.Kind == LogEntryKind.Delete ? PgVersion.Zero : entry.Version,
                    entry.Version,
                    entry.Kind
                );
            }
        }
    }

    /// <summary>
    /// Compares the history, and what <see cref="FindContradiction"/> leaves out of the info, with what a restart would
    /// read: cheap enough for every copy at any time.
    /// </summary>
    /// <param name="oldestMap">The oldest map on the disk: a restart goes on from the one that the copy was last
    /// at.</param>
    /// <param name="isBetweenMaps">A new interval was found, and nothing was done about it yet.</param>
    /// <returns>The first difference that is not allowed, or null.</returns>
    public string? FindForgotten(Epoch oldestMap, bool isBetweenMaps)
    {
        if (state.IsRemoved)
        {
            return null;
        }

        IObjectStore store = host.Store;
        if (
            !store.TryGetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                GroupStore.HistoryAttribute,
                out ReadOnlyMemory<byte> historyBytes
            )
            || !store.TryGetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                GroupStore.InfoAttribute,
                out ReadOnlyMemory<byte> infoBytes
            )
        )
        {
            return "no history or no info on disk";
        }

        if (GroupStore.IsMarkedForRemoval(store, state.Id) != state.HasLeftovers)
        {
            return state.HasLeftovers ? "on disk it has no objects of an earlier copy" : "on disk it is being removed";
        }

        var historyReader = new WireReader(historyBytes.Span);
        var infoReader = new WireReader(infoBytes.Span);
        PgHistory history = PgHistory.Decode(ref historyReader, isStored: true);
        if (history.MapEpoch < oldestMap)
        {
            return $"on disk it was last at map {history.MapEpoch}, and the disk has none from before {oldestMap}";
        }

        return CompareHistory(history, isBetweenMaps) ?? CompareScrubState(PgInfo.Decode(ref infoReader));
    }

    // What may lag on disk: the map, but not behind the beginning of the interval, for the maps since then are gone
    // through again; when an interval began whose beginning was not known, for whoever skipped maps learns it again;
    // and, of a primary until it starts the interval, which it does not with too few members, what others told it, for
    // they tell it again.
    private string? CompareHistory(PgHistory stored, bool isBetweenMaps)
    {
        PgHistory known = state.History;
        if (isBetweenMaps && stored.MapEpoch <= known.MapEpoch)
        {
            // Between maps and ApplyMap, which an OSD that starts calls when it is up: this copy has told nobody yet
            // what it knows.
            return null;
        }

        bool learnedStart =
            stored.IntervalUncertain && !known.IntervalUncertain && stored.SameIntervalSince > known.SameIntervalSince;
        if (
            stored.Created != known.Created
            || stored.MapEpoch > known.MapEpoch
            || stored.MapEpoch < stored.SameIntervalSince
            || (
                !learnedStart
                && (
                    stored.SameIntervalSince != known.SameIntervalSince
                    || stored.IntervalUncertain != known.IntervalUncertain
                )
            )
        )
        {
            return Differ(stored);
        }

        if (state.IsPrimary && (state.Phase < GroupPhase.Activating || !state.HasEnough))
        {
            stored.Merge(known);
        }

        if (
            stored.KnownFrom != known.KnownFrom
            || stored.LastEpochStarted != known.LastEpochStarted
            || stored.LastEpochClean != known.LastEpochClean
            || stored.Past.Count != known.Past.Count
            || known.Outdated.Supersedes(stored.Outdated)
        )
        {
            return Differ(stored);
        }

        for (int i = 0; i < known.Past.Count; i++)
        {
            PastInterval left = stored.Past[i],
                right = known.Past[i];
            if (
                left.First != right.First
                || left.Last != right.Last
                || left.PrimaryUpFrom != right.PrimaryUpFrom
                || !GroupState.Same(left.Acting, right.Acting)
            )
            {
                return Differ(stored);
            }
        }

        return null;

        string Differ(PgHistory stored) =>
            $"on disk its history is {Describe(stored)}; in memory, while {state.Phase}, {Describe(known)}";

        static string Describe(PgHistory history) =>
            $"created {history.Created}, known from {history.KnownFrom}, started {history.LastEpochStarted}, clean "
            + $"{history.LastEpochClean}, interval {history.SameIntervalSince}"
            + $"{(history.IntervalUncertain ? " or before" : "")}, map {history.MapEpoch}, past "
            + $"[{string.Join(' ', history.Past.Select(DescribeInterval))}]";

        static string DescribeInterval(PastInterval past) =>
            $"{past.First}-{past.Last}:{string.Join(',', past.Acting)}";
    }

    private string? CompareScrubState(PgInfo stored) =>
        stored.ScrubErrors != state.Info.ScrubErrors
        || stored.LastScrub != state.Info.LastScrub
        || stored.LastDeepScrub != state.Info.LastDeepScrub
        || stored.CountsEstimated != state.Info.CountsEstimated
            ? $"on disk it has {stored.ScrubErrors} scrub errors, scrubs at {stored.LastScrub} and "
                + $"{stored.LastDeepScrub}, counts estimated {stored.CountsEstimated}; "
                + $"in memory {state.Info.ScrubErrors}, {state.Info.LastScrub} and {state.Info.LastDeepScrub}, "
                + $"{state.Info.CountsEstimated}"
            : null;
}
