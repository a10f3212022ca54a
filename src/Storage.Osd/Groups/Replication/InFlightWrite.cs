using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>A write that was applied here and sent to the members, and that is not durable everywhere yet. Pooled by
/// its group.</summary>
internal sealed class InFlightWrite
{
    public PgLogEntry Entry;

    /// <summary>The steps' answers if they are too long for the entry; else null.</summary>
    public byte[]? LongAnswer;

    /// <summary>Null once its client is gone or when nobody waits.</summary>
    public ClientOperation? Operation;

    /// <summary>What it does to the object; kept to send it again after a lost connection.</summary>
    public readonly Transaction Transaction = new();

    /// <summary>In an erasure-coded PG: what each shard does in place of the steps on data.</summary>
    public ShardSteps? Shards;

    /// <summary>For a salvage: all that each member does, which depends on what it has left of the object.</summary>
    public Dictionary<Storage.Cluster.OsdId, Transaction>? StepsByMember;

    /// <summary>It counts in <see cref="GroupState.LostInFlight"/>. Set when it is committed.</summary>
    public bool EndsMissing;

    /// <summary>Members keep the object that it removes (<see cref="KeptRemovals"/>). Set when it is
    /// committed.</summary>
    public bool KeepsRemoved;

    /// <summary>Retries of the operation that arrived meanwhile.</summary>
    public readonly List<ClientOperation> Retries = [];

    /// <summary>Backfill targets that get the entry without the data, because they do not have the object
    /// yet.</summary>
    public readonly List<Storage.Cluster.OsdId> EntryOnly = [];

    /// <summary>Clones of the entry that such a target has to take account of all the same: they sort behind its
    /// cursor.</summary>
    public readonly List<(Storage.Cluster.OsdId Osd, ulong Snapshot)> Behind = [];

    public PgVersionAndCounts Counts;

    /// <summary>What the entry does to clones, until it is made.</summary>
    public CloneEffect[] Effects = [];

    /// <summary>Bytes of a clone that it makes.</summary>
    public long CloneBytes;

    /// <summary>Bytes more that it takes on this disk, and so about on others.</summary>
    public long GrowthBytes;

    /// <summary>It trims clones.</summary>
    public bool IsTrim;

    public void Reset()
    {
        Entry = default;
        Operation = null;
        LongAnswer = null;
        Transaction.Clear();
        Shards?.Clear();
        StepsByMember?.Values.ToList().ForEach(static steps => steps.Clear());
        StepsByMember = null;
        Retries.Clear();
        EntryOnly.Clear();
        Behind.Clear();
        Effects = [];
        CloneBytes = 0;
        GrowthBytes = 0;
        IsTrim = false;
    }
}

/// <summary>What a write message says besides the entry.</summary>
/// <param name="TrimTo">Log entries up to this one go.</param>
/// <param name="Objects">Objects afterwards.</param>
/// <param name="Bytes">Bytes afterwards.</param>
internal readonly record struct PgVersionAndCounts(Storage.Cluster.PgVersion TrimTo, long Objects, long Bytes);

/// <summary>Writes to one object that are not durable everywhere yet.</summary>
internal struct ObjectWrites
{
    public int Count;
    public Storage.Cluster.PgVersion Last;
}
