using System.Runtime.InteropServices;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Osd;

/// <summary>What an OSD has done since its start, and how long it took. Written on its loop.</summary>
internal sealed class OsdCounters
{
    public long ReadBytes;
    public long WriteBytes;
    public long Reads;
    public long Writes;

    /// <summary>Those of <see cref="Reads"/> that this OSD has carried out without being the primary.</summary>
    public long DirectReads;

    /// <summary>Direct reads that this OSD has sent back, so that the client asks the primary.</summary>
    public long RefusedDirectReads;

    /// <summary>Large writes that have waited for their turn, so that small ones need not wait for them.</summary>
    public long DelayedLargeWrites;

    /// <summary>Clients' operations that have waited for metadata from the database.</summary>
    public long FetchingOperations;
    public long RecoveryBytes;
    public long RecoveryObjects;
    public long ReadErrors;
    public long RepairedErrors;
    public long TrimmedClones;
    public long ResharedBytes;
    public long Scrubs;
    public long ScrubbedBytes;
    public long ScrubRepairs;
    public long StatisticsErrors;
    public long ShardReads;
    public long SlowShardReads;
    public long DecodedBytes;
    public long DeltaRows;
    public long EncodedRows;
    public long UndoneWrites;

    public OsdCounters()
    {
        All.Add("read_bytes", () => ReadBytes);
        All.Add("write_bytes", () => WriteBytes);
        All.Add("reads", () => Reads);
        All.Add("direct_reads", () => DirectReads);
        All.Add("refused_direct_reads", () => RefusedDirectReads);
        All.Add("writes", () => Writes);
        All.Add("delayed_large_writes", () => DelayedLargeWrites);
        All.Add("fetching_operations", () => FetchingOperations);
        All.Add("recovery_bytes", () => RecoveryBytes);
        All.Add("read_errors", () => ReadErrors);
        All.Add("repaired_errors", () => RepairedErrors);
        All.Add("trimmed_clones", () => TrimmedClones);
        All.Add("reshared_bytes", () => ResharedBytes);
        All.Add("scrubs", () => Scrubs);
        All.Add("scrubbed_bytes", () => ScrubbedBytes);
        All.Add("scrub_repairs", () => ScrubRepairs);
        All.Add("statistics_errors", () => StatisticsErrors);
        All.Add("shard_reads", () => ShardReads);
        All.Add("slow_shard_reads", () => SlowShardReads);
        All.Add("decoded_bytes", () => DecodedBytes);
        All.Add("delta_rows", () => DeltaRows);
        All.Add("encoded_rows", () => EncodedRows);
        All.Add("undone_writes", () => UndoneWrites);
        ReadLatency = All.AddLatency("read");
        WriteLatency = All.AddLatency("write");
        MetadataLatency = All.AddLatency("metadata");
        QueueLatency = All.AddLatency("queue");
        CommitLatency = All.AddLatency("commit");
    }

    /// <summary>All of them, by name.</summary>
    public MetricSet All { get; } = new();

    /// <summary>Clients' operations that were answered with data, from arrival to answer.</summary>
    public LatencyBuckets ReadLatency { get; }

    /// <summary>Clients' operations that came with data.</summary>
    public LatencyBuckets WriteLatency { get; }

    /// <summary>Clients' operations without data: on attributes and omap, deletions, and whatever was
    /// refused.</summary>
    public LatencyBuckets MetadataLatency { get; }

    /// <summary>Clients' operations from their arrival until they began: what they waited for a map, their PG or their
    /// object.</summary>
    public LatencyBuckets QueueLatency { get; }

    /// <summary>Transactions of PGs from their submission until they were durable here.</summary>
    public LatencyBuckets CommitLatency { get; }

    /// <summary>Clients' operations, by pool.</summary>
    public Dictionary<long, Traffic> Pools { get; } = [];

    public void Count(ClientOperation answered, int bytes, TimeSpan took)
    {
        ref Traffic sum = ref CollectionsMarshal.GetValueRefOrAddDefault(Pools, answered.Pool, out _);
        sum = answered.IsWrite
            ? sum with
            {
                Writes = sum.Writes + 1,
                WriteBytes = sum.WriteBytes + bytes,
                WriteTime = sum.WriteTime + took,
            }
            : sum with
            {
                Reads = sum.Reads + 1,
                ReadBytes = sum.ReadBytes + bytes,
                ReadTime = sum.ReadTime + took,
            };
    }
}
