using Storage.Cluster;

namespace Storage.Osd;

/// <summary>One scrub that this OSD leads.</summary>
internal sealed class Scrub(ScrubWish wish, bool deep, bool requested, OsdId[] members)
{
    public ScrubWish Wish { get; } = wish;

    public bool Deep { get; } = deep;

    public bool Requested { get; } = requested;

    public ScrubStep Step;

    /// <summary>When the present step last came forward.</summary>
    public TimeSpan Since;
    public TimeSpan ResumeAt;

    /// <summary>Ascending, this OSD among them; those before <see cref="Next"/> have a place for this
    /// scrub.</summary>
    public OsdId[] Members { get; } = members;

    /// <summary>Who is being asked.</summary>
    public int Next;

    /// <summary>What was looked at up to here; the range begins after it.</summary>
    public ObjectId? Cursor;

    /// <summary>The range's last id; null if it reaches to the end of the PG.</summary>
    public ObjectId? End;
    public int Preemptions;
    public ulong Sequence;
    public readonly SortedDictionary<OsdId, ScrubMap> Maps = [];
    public readonly SortedDictionary<OsdId, List<ScrubMark>> Unmarked = [];
    public readonly List<(OsdId Osd, ScrubMark Mark)> Marked = [];

    public long Objects;
    public long Bytes;
    public int Found;
    public int Uncertain;

    private readonly HashSet<string> _repairedNames = new(StringComparer.Ordinal);

    /// <summary>It runs because objects were copied, not for the schedule or an operator.</summary>
    public bool IsVerification { get; init; }

    /// <summary>Counts an object among those that it repairs unasked. An object counts once with all its clones,
    /// because they share their bad blocks.</summary>
    public bool TryCountRepair(ObjectId id, int most) =>
        _repairedNames.Contains(id.Name) || (_repairedNames.Count < most && _repairedNames.Add(id.Name));

    /// <summary>The places that are left of those which it is about; null if it is about all objects.</summary>
    public Queue<uint>? Places { get; init; }

    /// <summary>Unix milliseconds.</summary>
    public long Began { get; init; }

    /// <summary><see cref="Doubts.Changes"/> when it began.</summary>
    public long DoubtsBefore { get; init; }

    public long ComparedObjects;
    public long ComparedBytes;

    /// <summary>Whether writes to the range wait.</summary>
    public bool IsClosed => Step is ScrubStep.Draining or ScrubStep.Gathering or ScrubStep.Marking;

    public bool InRange(ObjectId id) => (Cursor is null || id > Cursor) && (End is null || id <= End);

    /// <summary>A write changed an object that was counted already.</summary>
    public void OnWrite(ObjectId id, long objects, long bytes)
    {
        if (Cursor is not null && id <= Cursor)
        {
            Objects += objects;
            Bytes += bytes;
        }
    }

    /// <summary>Moves the cursor on to the next place of interest, and returns where that ends; null for the PG's
    /// end.</summary>
    public ObjectId? SkipToPlace()
    {
        if (Places is null || !Places.TryPeek(out uint place))
        {
            return null;
        }

        Cursor = Cursor?.SortHash == place ? Cursor : ObjectId.FirstAt(place);
        return place == uint.MaxValue ? null : ObjectId.FirstAt(place + 1);
    }

    /// <summary>The range is done; false if it was the last.</summary>
    public bool Advance()
    {
        if (Places is { Count: > 0 } && End?.SortHash != Places.Peek())
        {
            Places.Dequeue();
        }

        Cursor = End;
        return End is not null && Places is not { Count: 0 };
    }
}
