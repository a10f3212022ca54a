using System.Text;
using System.Text.Json;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;

namespace Storage.Osd;

/// <summary>What operators see of a group. It looks at the duties and changes nothing.</summary>
internal sealed class GroupReport
{
    private const int LongestListing = 3 << 20; // of the 4 MiB that a message may have

    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly ObjectFaults _faults;
    private readonly Scrubber _scrubber;
    private readonly SnapshotTrimming _trimming;
    private readonly Recovery _recovery;
    private readonly Backfiller _backfiller;
    private readonly Peering _peering;
    private readonly Replication _replication;
    private readonly OperationQueue _operations;
    private readonly LossReport _losses;
    private readonly ReceiptBook _receipts;

    public GroupReport(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        Scrubber scrubber,
        SnapshotTrimming trimming,
        Recovery recovery,
        Backfiller backfiller,
        Peering peering,
        Replication replication,
        OperationQueue operations,
        LossReport losses,
        ReceiptBook receipts
    )
    {
        _receipts = receipts;
        _host = host;
        _state = state;
        _store = store;
        _faults = faults;
        _scrubber = scrubber;
        _trimming = trimming;
        _recovery = recovery;
        _backfiller = backfiller;
        _peering = peering;
        _replication = replication;
        _operations = operations;
        _losses = losses;
    }

    /// <summary>State words joined by '+', as operators know them.</summary>
    public string StateWords
    {
        get
        {
            var words = new StringBuilder();
            switch (_state.Phase)
            {
                case GroupPhase.Replica:
                    return _state.IsMember ? "replica" : "stray";
                case GroupPhase.Down:
                    Add("down");
                    break;
                case GroupPhase.Incomplete:
                    Add("incomplete");
                    break;
                case GroupPhase.Active:
                    AddActive();
                    break;
                default:
                    Add(_state.History.LastEpochStarted == Epoch.None ? "creating+peering" : "peering");
                    break;
            }

            if (!_state.IsPlaced)
            {
                Add("remapped");
            }

            if (_scrubber.Current is { IsVerification: false } scrub)
            {
                Add(scrub.Deep ? "scrubbing+deep" : "scrubbing");
                if (scrub.Wish.Repair)
                {
                    Add("repair");
                }
            }

            if (_state.Info.ScrubErrors > 0)
            {
                Add("inconsistent");
            }

            return words.ToString();

            void Add(string word) => words.Append(words.Length > 0 ? "+" : "").Append(word);

            void AddActive()
            {
                Add(
                    !_state.HasEnough ? "peered"
                    : ShardReport.IsReadOnly(_state) ? "peered+readonly"
                    : "active"
                );
                bool missing = _state.HasMissing;
                if (_state.Acting.Length < _state.Pool.Size)
                {
                    Add("undersized");
                }

                if (_state.Acting.Length < _state.Pool.Size || _state.MissingCopies > 0)
                {
                    Add("degraded");
                }

                if (!missing && _state.IsPlaced && _state.Acting.Length >= _state.Pool.Size)
                {
                    Add("clean");
                }

                if (_trimming.HasWork)
                {
                    Add(_trimming.IsAllowed ? "snaptrim" : "snaptrim_wait");
                }

                if (_state.MissingCopies > 0)
                {
                    if (_state.RecoveryLacksRoom)
                    {
                        Add("recovery_toofull");
                    }

                    Add(_recovery.StateWord);
                }

                if (_state.IsBackfilling)
                {
                    Add(_backfiller.StateWord);
                }
            }
        }
    }

    /// <summary>What the monitor is told.</summary>
    public PgStatistics Statistics()
    {
        long misplaced = 0;
        foreach (PeerState peer in _state.Peers.Values)
        {
            misplaced += peer.Backfill is not null ? _state.Info.Objects : 0;
        }

        long undersized = Math.Max(0, _state.Pool.Size - _state.Acting.Length) * _state.Info.Objects;
        // What is there: the info counts the objects' lengths, holes among them.
        long bytes = _state.Layout is null
            ? _host.Store.GetUse(_state.Collection).DataBytes
            : ShardReport.MostStoredBytes(_state.Info);
        return new PgStatistics(
            _state.Id,
            StateWords,
            _state.Up,
            _state.Acting,
            _state.Info.LastUpdate,
            _state.Info.Objects,
            bytes,
            _state.MissingCopies + undersized,
            misplaced,
            _state.Unfound.Count,
            _state.Info.ScrubErrors
        )
        {
            PurgedSnapshots = _trimming.Purged,
            SnapshotsToTrim = (long)_trimming.Left.Count,
            LastScrub = _state.Info.LastScrub,
            LastDeepScrub = _state.Info.LastDeepScrub,
            Proof = _receipts.Proof,
            LostObjects = _store.Losses.Count,
            LostLog = _state.History.LostLog,
            OutdatedObjects = _state.History.Outdated.CountIn(_state),
        };
    }

    /// <summary>What the monitor is told by every member of an erasure-coded PG; null from any other copy.</summary>
    public ShardStatistics? Shard() =>
        _state is { IsMember: true, Info: { IsComplete: true, Shard: not PgInfo.NoShard } }
            ? new ShardStatistics(_state.Info.Shard, _host.Store.GetUse(_state.Collection).DataBytes)
            : null;

    /// <summary>Explains the group: state, intervals, whom it waits for and why.</summary>
    public string ToJson()
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream, new JsonWriterOptions { Indented = true }))
        {
            json.WriteStartObject();
            json.WriteString("pgid", _state.Id.ToString());
            json.WriteString("state", StateWords);
            json.WriteNumber("epoch", _state.Map.Epoch.Value);
            WriteOsds(json, "up", _state.Up);
            WriteOsds(json, "acting", _state.Acting);
            json.WriteNumber("same_interval_since", _state.Interval.Value);
            json.WriteNumber("last_epoch_started", _state.History.LastEpochStarted.Value);
            json.WriteNumber("last_epoch_clean", _state.History.LastEpochClean.Value);
            json.WriteNumber("history_known_from", _state.History.KnownFrom.Value);
            json.WriteNumber("size", _state.Pool.Size);
            json.WriteNumber("min_size", _state.Pool.MinSize);
            json.WriteString("redundancy", _state.Pool.Redundancy);
            ShardReport.Write(json, _state);
            WriteInfo(json, "info", _state.Info);
            json.WriteNumber("log_entries", _state.Log.Count);
            json.WriteNumber("objects_missing_here", _state.Missing.Count);
            json.WriteNumber("copies_missing", _state.MissingCopies);
            json.WriteNumber("objects_unfound", _state.Unfound.Count);
            WriteUnfound(json);
            json.WriteNumber("objects_recovering", _recovery.Copying);
            json.WriteNumber("writes_in_flight", _replication.InFlight);
            json.WriteNumber("operations_waiting", _operations.Count);
            json.WriteString("snapshots_to_trim", _trimming.Left.ToString());
            json.WriteString("snapshots_purged", _trimming.Purged.ToString());
            json.WriteNumber("objects_trimming", _trimming.Trimming);
            json.WriteString("waiting_for", _peering.DescribeWait() + ShardReport.Advise(_state));
            WriteOsds(json, "blocked_by", [.. _peering.Survivors.BlockedBy]);
            WriteBlockers(json);
            WriteMissing(json);
            WriteReceipts(json);
            json.WriteStartArray("past_intervals");
            foreach (PastInterval interval in _state.History.Past)
            {
                json.WriteStartObject();
                json.WriteNumber("first", interval.First.Value);
                json.WriteNumber("last", interval.Last.Value);
                json.WriteNumber("primary_up_from", interval.PrimaryUpFrom.Value);
                WriteOsds(json, "acting", interval.Acting);
                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteStartArray("peers");
            foreach (PeerState peer in _state.Peers.Values)
            {
                json.WriteStartObject();
                json.WriteNumber("osd", peer.Osd.Value);
                json.WriteBoolean("answered", peer.HasInfo);
                json.WriteBoolean("exists", peer.Exists);
                json.WriteBoolean("activated", peer.IsActivated);
                json.WriteNumber("missing", peer.Missing.Count);
                WriteInfo(json, "info", peer.Info);
                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(stream.GetBuffer(), 0, (int)stream.Length);
    }

    private void WriteBlockers(Utf8JsonWriter json)
    {
        json.WriteStartArray("down_osds_we_would_probe");
        foreach (
            (OsdId osd, PastInterval interval, string why) in _state.Phase == GroupPhase.Down
            && !_peering.Survivors.IsBlockedByGap
                ? _peering.Survivors.Blockers()
                : []
        )
        {
            Write(osd, interval.First, interval.Last, why);
        }

        foreach (
            (OsdId osd, string why) in _state.Phase == GroupPhase.Down && _peering.Survivors.IsBlockedByGap
                ? _peering.Survivors.GapBlockers()
                : []
        )
        {
            Write(osd, _state.History.GapStart, _state.History.KnownFrom, why);
        }

        json.WriteEndArray();

        void Write(OsdId osd, Epoch first, Epoch last, string why)
        {
            json.WriteStartObject();
            json.WriteNumber("osd", osd.Value);
            json.WriteNumber("interval_first", first.Value);
            json.WriteNumber("interval_last", last.Value);
            json.WriteString("why", why);
            json.WriteEndObject();
        }
    }

    private void WriteMissing(Utf8JsonWriter json)
    {
        const int Most = 100;
        json.WriteStartArray("missing_objects");
        foreach ((ObjectId id, PgVersion need) in _state.Missing.OrderBy(entry => entry.Key).Take(Most))
        {
            WriteObject(id, need, _state.Self);
        }

        foreach (PeerState peer in _state.Peers.Values.Where(peer => peer.IsActivated))
        {
            foreach ((ObjectId id, PgVersion need) in peer.Missing.OrderBy(entry => entry.Key).Take(Most))
            {
                WriteObject(id, need, peer.Osd);
            }
        }

        json.WriteEndArray();

        void WriteObject(ObjectId id, PgVersion need, OsdId osd)
        {
            json.WriteStartObject();
            json.WriteString("object", id.ToString());
            json.WriteString("need", need.ToString());
            json.WriteNumber("missing_on", osd.Value);
            json.WriteBoolean("unfound", _state.Unfound.Contains(id));
            json.WriteEndObject();
        }
    }

    private void WriteUnfound(Utf8JsonWriter json)
    {
        if (_state.Unfound.Count == 0)
        {
            return;
        }

        json.WriteStartObject("unfound");
        WriteOsds(json, "may_be_on", [.. _state.UnaskedHolders()]);
        WriteOsds(
            json,
            "asked_without_success",
            [.. _state.Peers.Values.Where(peer => peer.HasInfo && _state.Map.IsUp(peer.Osd)).Select(peer => peer.Osd)]
        );
        json.WriteStartArray("objects");
        foreach (ObjectId id in _state.Unfound.Order().Take(ObjectFaults.MostFindings))
        {
            json.WriteStartObject();
            json.WriteString("object", id.ToString());
            json.WriteString("need", _state.Missing.TryGetValue(id, out PgVersion need) ? need.ToString() : "");
            json.WriteString("have", _store.VersionOf(id).ToString());
            json.WriteBoolean("damaged_here", _state.Damaged.Contains(id));
            json.WriteNumber("operations_waiting", _operations.CountFor(id));
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }

    private void WriteReceipts(Utf8JsonWriter json)
    {
        json.WriteStartArray("receipts");
        for (int i = 0; i < _receipts.All.Count; i++)
        {
            _receipts.All[i].WriteJson(json, i == 0 ? null : _receipts.All[i - 1]);
        }

        json.WriteEndArray();
    }

    private static void WriteInfo(Utf8JsonWriter json, string name, PgInfo info)
    {
        json.WriteStartObject(name);
        json.WriteString("last_update", info.LastUpdate.ToString());
        json.WriteString("log_tail", info.LogTail.ToString());
        json.WriteNumber("last_epoch_started", info.LastEpochStarted.Value);
        json.WriteBoolean("complete", info.IsComplete);
        if (info.Shard != PgInfo.NoShard)
        {
            json.WriteNumber("shard", info.Shard);
        }

        json.WriteString("last_backfill", info.IsComplete ? "MAX" : info.BackfillCursor?.ToString() ?? "MIN");
        json.WriteNumber("objects", info.Objects);
        json.WriteNumber("bytes", info.Bytes);
        json.WriteNumber("scrub_errors", info.ScrubErrors);
        json.WriteNumber("last_scrub_unix_ms", info.LastScrub);
        json.WriteNumber("last_deep_scrub_unix_ms", info.LastDeepScrub);
        json.WriteEndObject();
    }

    private static void WriteOsds(Utf8JsonWriter json, string name, OsdId[] osds)
    {
        json.WriteStartArray(name);
        foreach (OsdId osd in osds)
        {
            json.WriteNumberValue(osd.Value);
        }

        json.WriteEndArray();
    }

    /// <summary>The objects that scrub found wrong: which copies, and how. As many as one message carries, and how many
    /// more there are.</summary>
    public string ListInconsistent()
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream, new JsonWriterOptions { Indented = true }))
        {
            json.WriteStartObject();
            json.WriteString("pgid", _state.Id.ToString());
            json.WriteNumber("scrub_errors", _state.Info.ScrubErrors);
            json.WriteNumber("last_scrub_unix_ms", _state.Info.LastScrub);
            json.WriteNumber("last_deep_scrub_unix_ms", _state.Info.LastDeepScrub);
            json.WriteBoolean("scrub_pending", _scrubber.Current is not null || _scrubber.IsWanted);
            json.WriteNumber("repaired_objects", _scrubber.Repaired);
            json.WriteStartArray("inconsistents");
            int left = 0;
            IEnumerable<ScrubFinding> unread = _state
                .Damaged.Where(id => !_faults.Findings.ContainsKey(id))
                .Order()
                .Select(id => new ScrubFinding(
                    id,
                    OsdId.None,
                    PgVersion.Zero,
                    false,
                    true,
                    [new BadCopy(_state.Self, ScrubErrors.ReadError)]
                ));
            foreach (ScrubFinding finding in _faults.Findings.Values.Concat(unread))
            {
                if (left > 0 || json.BytesCommitted + json.BytesPending > LongestListing)
                {
                    left++;
                    continue;
                }

                finding.WriteJson(json);
            }

            json.WriteEndArray();
            json.WriteNumber("not_listed", left);
            _losses.Write(json);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(stream.GetBuffer(), 0, (int)stream.Length);
    }

    /// <summary>Says where an operation of this group stands.</summary>
    /// <param name="operation">The operation, not answered yet.</param>
    /// <returns>A clause, as in <c>waits for osd.2 to make it durable</c>.</returns>
    public string DescribeWait(ClientOperation operation) =>
        _operations.Describe(operation, StateWords) ?? _replication.Describe(operation) ?? "waits for its disk";

    /// <summary>How far an operation is, in a word, and the OSDs whose disks it waits for.</summary>
    public (string Stage, OsdId[] Disks) StageOf(ClientOperation operation) =>
        _operations.Describe(operation, "") is not null ? ("queued", [])
        : _replication.FindLate(operation) is { } late ? ("commit", late)
        : ("read", [_state.Self]);
}
