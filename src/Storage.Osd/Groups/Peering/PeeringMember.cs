using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What an OSD that has, had or wants a copy tells the primary of it, and learns from it.</summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Writes down what is learned.</param>
/// <param name="faults">Knows what is missing here.</param>
/// <param name="merger">Takes the primary's log over.</param>
/// <param name="lease">What was promised to primaries.</param>
/// <param name="receipts">Go along with its messages.</param>
/// <param name="findings">So does what scrubs have found wrong with this copy.</param>
internal sealed class PeeringMember(
    IGroupMessages host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    LogMerger merger,
    ReadLease lease,
    ReceiptBook receipts,
    ScrubFindings findings
)
{
    private static readonly TimeSpan s_strayRetry = TimeSpan.FromSeconds(5);

    private readonly List<OsdId> _askedUnsettled = [];
    private ulong _settledBy;
    private TimeSpan _notifiedAt = GroupState.Never;

    /// <summary>
    /// What this OSD took before the interval may be in its memory only. Its log is shown to nobody, nor followed,
    /// until it is on disk: were it lost with this process, others would wait for ever for objects in versions that
    /// nobody ever kept.
    /// </summary>
    public bool IsSettled { get; private set; } = true;

    /// <summary>What was submitted up to now has to be on disk before it is shown.</summary>
    public void Unsettle()
    {
        IsSettled = false;
        _settledBy = store.LastToken + 1;
    }

    /// <summary>Transactions are durable.</summary>
    /// <returns>Whether by that all is that has to be: who asked has got an answer.</returns>
    public bool TrySettle(ulong token)
    {
        if (IsSettled || token < _settledBy)
        {
            return false;
        }

        IsSettled = true;
        foreach (OsdId osd in _askedUnsettled)
        {
            AnswerInfo(osd);
        }

        _askedUnsettled.Clear();
        if (!state.IsPrimary && !state.IsMember)
        {
            SendNotify();
        }

        return true;
    }

    /// <summary>The interval ended, or a new one begins.</summary>
    public void Abandon() => _askedUnsettled.Clear();

    public void AnswerInfo(OsdId from)
    {
        if (IsSettled)
        {
            AnswerInfo(
                host,
                state.Header,
                from,
                true,
                state.Info,
                state.History,
                lease.PromisedUntil,
                state.Missing.Count > 0,
                faults.NewestLacking()
            );
        }
        else if (!_askedUnsettled.Contains(from))
        {
            host.Reached(RarePath.AskedUnsettled);
            _askedUnsettled.Add(from);
        }
    }

    /// <summary>Answers a primary's question, also for a PG that this OSD does not hold.</summary>
    public static void AnswerInfo(
        IGroupMessages host,
        GroupHeader header,
        OsdId from,
        bool exists,
        PgInfo info,
        PgHistory history,
        TimeSpan promisedUntil,
        bool lacksObjects,
        PgVersion newestLacking = default
    )
    {
        WireWriter body = host.Scratch();
        header.Encode(body);
        body.WriteBoolean(exists);
        info.Encode(body);
        history.Encode(body);
        body.WriteUInt32(host.DiskSince.Value);
        body.WriteInt32(promisedUntil > host.Now ? (int)Math.Ceiling((promisedUntil - host.Now).TotalMilliseconds) : 0);
        body.WriteBoolean(lacksObjects);
        if (newestLacking != PgVersion.Zero || host.DiskTrust != default)
        {
            body.WriteVersion(newestLacking);
            host.DiskTrust.Encode(body); // older releases do not read on
        }

        host.Answer(from, OsdMessageType.InfoReply, body);
    }

    public void HandleLogRequest(OsdId from, ref WireReader reader)
    {
        PgVersion since = reader.ReadPgVersion();
        WireWriter body = state.Begin();
        state.Info.Encode(body);
        state.Log.Since(since, state.Info.LogTail).Encode(body);
        host.Answer(from, OsdMessageType.LogReply, body);
    }

    public void HandleActivate(OsdId from, ref WireReader reader)
    {
        if (from != state.Primary || state.IsPrimary)
        {
            return;
        }

        bool reset = reader.ReadBoolean();
        Epoch started = reader.ReadEpoch();
        long objects = reader.ReadInt64();
        long bytes = reader.ReadInt64();
        bool estimated = reader.ReadBoolean();
        PgHistory history = PgHistory.Decode(ref reader);
        LogSegment segment = LogSegment.Decode(ref reader);
        int shard = state.Layout is null ? PgInfo.NoShard : reader.ReadShard();
        PgVersion? common = state.Layout is not null && reset ? reader.ReadPgVersion() : null;
        if (reset && reader.Remaining > 0)
        {
            state.Log.Forgotten.Include(ref reader);
        }

        bool merged = true;
        if (state.IsReplicaActive)
        {
            // Sent again after a lost connection; the answer is the same. Writes cannot have come before it.
        }
        else if (reset)
        {
            merger.Rewind(common ?? state.Info.LastUpdate);
            merger.Reset(segment);
        }
        else if (!merger.TryMerge(segment))
        {
            host.Reached(RarePath.LogGap);
            merger.Reset(new LogSegment(PgVersion.Zero, [], []));
            merged = false;
        }

        state.History.Merge(history);
        lease.Promise();
        if (merged)
        {
            if (state.Info.Shard != shard && state.Info.Shard != PgInfo.NoShard && reset)
            {
                host.Reached(RarePath.ShardChanged);
            }

            state.Info.TakeShard(shard);
            state.IsReplicaActive = true;
            state.Info.NoteStarted(started);
            state.Info.TakeCounts(objects, bytes, estimated);
        }

        store.PersistInfo();
        store.PersistHistory();
        store.SubmitMeta(CommitKind.ReplicaActivated, from);
    }

    /// <summary>Takes the primary's <see cref="OsdMessageType.Rewind"/>.</summary>
    public void HandleRewind(OsdId from, ref WireReader reader)
    {
        PgVersion common = reader.ReadPgVersion();
        if (from == state.Primary && !state.IsMember)
        {
            merger.Rewind(common);
            store.PersistInfo();
            store.SubmitMeta();
            AnswerInfo(from);
        }
    }

    /// <summary>The primary asks for an object. If this stray has removed that very version, the removal is not in the
    /// log that counts. It is undone here, because no activation does that for a stray.</summary>
    public void BeforePull(OsdId from, WireReader pull)
    {
        if (
            from == state.Primary
            && !state.IsMember
            && store.Removed.EntryOf(ObjectId.Decode(ref pull), pull.ReadPgVersion()) is { } removal
            && removal > state.Info.LogTail
        )
        {
            merger.Rewind(state.Log.NewestUpTo(new PgVersion(removal.Epoch, removal.Number - 1), state.Info.LogTail));
            store.PersistInfo();
            store.SubmitMeta();
        }
    }

    /// <summary>The start of the interval is on disk here.</summary>
    public void OnActivated(OsdId primary)
    {
        WireWriter body = state.Begin();
        body.WriteBoolean(state.IsReplicaActive);
        state.Info.Encode(body);
        body.WriteMissing(state.Missing);
        foreach (ObjectId id in state.Missing.Keys)
        {
            body.WriteVersion(faults.BaseVersionOf(id));
        }

        receipts.Tell(body);
        findings.TellBlame(body);
        host.Answer(primary, OsdMessageType.ActivateReply, body);
    }

    public void HandleHistoryUpdate(OsdId from, ref WireReader reader)
    {
        if (from == state.Primary && state.History.Merge(PgHistory.Decode(ref reader)))
        {
            store.PersistHistory();
            store.SubmitMeta();
        }
    }

    /// <summary>Tells the primary that there is a copy here, which it may need or have removed.</summary>
    public void SendNotify()
    {
        if (!IsSettled)
        {
            return; // follows when it is
        }

        _notifiedAt = host.Now;
        if (state.Primary.IsSome)
        {
            host.Reached(RarePath.StrayNotified);
            WireWriter body = state.Begin();
            state.Info.Encode(body);
            state.History.Encode(body);
            host.Send(state.Primary, OsdMessageType.Notify, body);
        }
    }

    /// <summary>Repeats that, while this OSD is no member.</summary>
    public void TickStray()
    {
        if (host.Now - _notifiedAt >= s_strayRetry)
        {
            SendNotify();
        }
    }
}
