using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// A member's part in a scrub that the primary leads: a place for it, maps of its copies, and a note of which of them
/// are bad.
/// </summary>
/// <param name="host">Has a few places for scrubs.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Writes the notes down.</param>
/// <param name="faults">Takes the notes.</param>
/// <param name="reads">Reads the objects' data.</param>
internal sealed class ScrubMember(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    StoreReads reads
)
{
    private ScrubMapBuilder? _builder;
    private TimeSpan _heardAt;

    /// <summary>The primary has a place here.</summary>
    public bool IsReserved { get; private set; }

    /// <summary>Objects are being read for a map.</summary>
    public bool IsReading => _builder is { IsBuilding: true };

    /// <summary>A map is being made, or a piece of work for one is left.</summary>
    public bool IsBusy => IsReading || _builder is { HasTurn: true };

    public void HandleReserve(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        bool want = reader.ReadBoolean();
        if (from != state.Primary || !state.IsReplicaActive)
        {
            return;
        }

        if (!want)
        {
            Release();
            return;
        }

        IsReserved = IsReserved || host.TryReserveScrub(state.Id);
        _heardAt = host.Now;
        WireWriter body = state.Begin();
        body.WriteUInt64(sequence);
        body.WriteBoolean(IsReserved);
        host.Answer(from, OsdMessageType.ScrubReserveReply, body);
    }

    /// <summary>The scrub is over.</summary>
    public void Release()
    {
        _builder?.Drop();
        if (IsReserved)
        {
            IsReserved = false;
            host.ReleaseScrub(state.Id);
        }
    }

    public void HandleMapRequest(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        bool deep = reader.ReadBoolean();
        ObjectId? after = reader.ReadCursor();
        ObjectId? end = reader.ReadCursor();
        bool urgent = reader.Remaining > 0 && reader.ReadBoolean(); // release 1.3 neither sends nor reads it
        if (from != state.Primary || !state.IsReplicaActive || (_builder?.IsFor(sequence) ?? false))
        {
            return; // or it is under way already
        }

        _heardAt = host.Now;
        _builder ??= new ScrubMapBuilder(host, state, ScrubRules.For(state), reads, SendMap);
        _builder.Start(sequence, deep, after, end, urgent);
    }

    private void SendMap(ulong sequence, ScrubMap map)
    {
        _heardAt = host.Now;
        WireWriter body = state.Begin();
        body.WriteUInt64(sequence);
        map.Encode(body);
        host.Answer(state.Primary, OsdMessageType.ScrubMapReply, body);
    }

    /// <summary>A primary that no longer says anything has given the scrub up.</summary>
    public void Tick()
    {
        if (IsReserved && host.Now - _heardAt > host.Options.ScrubTimeout)
        {
            Release();
        }
    }

    public void HandleMark(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        var marks = new List<ScrubMark>();
        for (int i = reader.ReadCount(29); i > 0; i--)
        {
            ObjectId id = ObjectId.Decode(ref reader);
            marks.Add(new ScrubMark(id, reader.ReadPgVersion(), reader.ReadBoolean()));
            if (!StoredIds.IsContent(id))
            {
                throw new MalformedDataException($"pg {state.Id}: scrub marks {id}, which is no client's object");
            }
        }

        if (from == state.Primary && state.IsReplicaActive)
        {
            _heardAt = host.Now;
            faults.Mark(marks);
            store.SubmitMeta(CommitKind.ScrubMarked, from, new PgVersion(Epoch.None, sequence));
        }
    }

    /// <summary>What the primary found is written down.</summary>
    public void AnswerMark(OsdId primary, ulong sequence)
    {
        WireWriter body = state.Begin();
        body.WriteUInt64(sequence);
        host.Answer(primary, OsdMessageType.ScrubMarkReply, body);
    }
}
