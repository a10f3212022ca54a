using System.Collections.ObjectModel;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Objects that are about equally hot for their size.</summary>
/// <param name="Level">From 0 to <see cref="Levels"/> − 1. Two levels up, a byte gets twice as many requests. Levels
/// mean the same on all OSDs and in all pools, so buckets of one level can be added.</param>
/// <param name="Bytes">The objects' data, as it was written.</param>
/// <param name="RequestsPerDay">The rate of their requests, averaged as heat decays.</param>
public readonly record struct HeatBucket(int Level, long Bytes, long RequestsPerDay)
{
    /// <summary>How many levels there are.</summary>
    public const int Levels = 128;
}

/// <summary>Objects that have moved between tiers.</summary>
/// <param name="Objects">How many; an object with its clones is one.</param>
/// <param name="Bytes">Their data, as it was written.</param>
public readonly record struct TierMoves(long Objects, long Bytes);

/// <summary>Why an object does not leave a tier that drains. The later ones do not pass by themselves.</summary>
public enum DrainObstacle : byte
{
    /// <summary>Nothing is in the way.</summary>
    None,

    /// <summary>Its moves ran out of time, or it changed too much during them.</summary>
    Unfinished,

    /// <summary>No other tier takes it.</summary>
    Refused,

    /// <summary>It cannot be read, or not be stored in the other tier.</summary>
    Failed,

    /// <summary>It is larger than an object in an erasure code may be.</summary>
    TooLarge,

    /// <summary>It is stored under a hash that is not that of its name, so no mover finds it.</summary>
    WrongHash,

    /// <summary>Two tiers have an object of its name, because its stub was given up as lost.</summary>
    Disputed,
}

/// <summary>An object that keeps a PG from being drained; the default if there is none.</summary>
/// <param name="Obstacle">Why it stays.</param>
/// <param name="Name">Its name, as a client has chosen it.</param>
public readonly record struct StuckObject(DrainObstacle Obstacle, string? Name);

/// <summary>What a primary found when it last went through all objects of its PG.</summary>
/// <param name="Began">The epoch of the primary's map when the sweep began.</param>
/// <param name="Objects">Objects whose content lies in this PG: a live object, or clones.</param>
/// <param name="Unsettled">Records of moves that have not ended, or that nobody has cleared away yet.</param>
/// <param name="Stubs">Settled stubs, which only say in which other tier an object lies.</param>
/// <param name="Records">Names of any kind, those above included. It is 0 if the PG holds nothing at all.</param>
public readonly record struct TierSweep(Epoch Began, long Objects, long Unsettled, long Stubs, long Records)
{
    /// <summary>In a tier that drains: one of the objects that several sweeps in a row have failed to move, while no
    /// other object moved.</summary>
    public StuckObject Stuck { get; init; }
}

/// <summary>
/// What one OSD says of the PGs that it leads in one pool of the map: a tier, or a pool without tiers. The figures of
/// different OSDs can be added. They count clients' requests only: moves, backups and other background work are left
/// out, and so are requests that a stub has sent on to another tier.
/// </summary>
public sealed record TierStatistics
{
    private const int BucketBytes = sizeof(byte) + (2 * sizeof(long));
    private const int SweepBytes = (2 * sizeof(uint)) + (4 * sizeof(long)) + sizeof(byte);
    private const int LeastBytes = (10 * sizeof(long)) + (2 * sizeof(int));

    // The monitors add this up over all levels and OSDs.
    private const long MostRequestsPerDay = 1L << 42;

    /// <summary>The data by its heat, hottest first; empty levels are left out. Level 0 has the data without heat,
    /// which gets requests too. The bytes are estimates, so their sum may differ from what the pool holds.</summary>
    public IReadOnlyList<HeatBucket> Heat { get; init; } = [];

    /// <summary>The requests that <see cref="Heat"/> rests on, where older ones count less. Null from an OSD of release
    /// 1.4.</summary>
    public long? Sample { get; init; }

    /// <summary>Requests that were served since the OSD's start.</summary>
    public long Requests { get; init; }

    /// <summary>The bytes that those requests have read or written.</summary>
    public long RequestBytes { get; init; }

    /// <summary>The rate of requests in about the last ten minutes, scaled by <see cref="TierTime"/>. A tier's share of
    /// the sum over all tiers is its hit rate.</summary>
    public long RecentRequestsPerDay { get; init; }

    /// <summary>What this OSD has moved from this tier to faster ones since its start.</summary>
    public TierMoves Promoted { get; init; }

    /// <summary>What this OSD has moved from this tier to slower ones since its start.</summary>
    public TierMoves Demoted { get; init; }

    /// <summary>What this OSD is moving out of this tier now, or has chosen to move next.</summary>
    public TierMoves Moving { get; init; }

    /// <summary>The last sweep of each PG, by the PG's seed. A PG without a complete sweep in its present interval is
    /// left out. Only pools with tiers are swept.</summary>
    public IReadOnlyDictionary<uint, TierSweep> Sweeps { get; init; } = ReadOnlyDictionary<uint, TierSweep>.Empty;

    internal static void EncodeAll(WireWriter writer, IReadOnlyDictionary<long, TierStatistics> pools)
    {
        writer.WriteInt32(pools.Count);
        foreach ((long pool, TierStatistics figures) in pools)
        {
            writer.WriteInt64(pool);
            figures.Encode(writer);
        }
    }

    internal static Dictionary<long, TierStatistics> DecodeAll(ref WireReader reader)
    {
        var pools = new Dictionary<long, TierStatistics>();
        for (int left = reader.ReadCount(LeastBytes); left > 0; left--)
        {
            pools[reader.ReadInt64()] = Decode(ref reader);
        }

        return pools;
    }

    // They stand at the end of the report, where monitors of release 1.4 do not read.
    internal static void EncodeSamples(WireWriter writer, IReadOnlyDictionary<long, TierStatistics> pools)
    {
        writer.WriteInt32(pools.Values.Count(figures => figures.Sample is not null));
        foreach ((long pool, TierStatistics figures) in pools)
        {
            if (figures.Sample is { } sample)
            {
                writer.WriteInt64(pool);
                writer.WriteInt64(sample);
            }
        }
    }

    internal static Dictionary<long, TierStatistics> WithSamples(
        IReadOnlyDictionary<long, TierStatistics> known,
        ref WireReader reader
    )
    {
        var pools = new Dictionary<long, TierStatistics>(known);
        for (int left = reader.ReadCount(2 * sizeof(long)); left > 0; left--)
        {
            (long pool, long sample) = (reader.ReadInt64(), ReadRate(ref reader));
            if (pools.TryGetValue(pool, out TierStatistics? figures))
            {
                pools[pool] = figures with { Sample = sample };
            }
        }

        return pools;
    }

    private void Encode(WireWriter writer)
    {
        writer.WriteInt64(Requests);
        writer.WriteInt64(RequestBytes);
        writer.WriteInt64(RecentRequestsPerDay);
        foreach (TierMoves moves in (ReadOnlySpan<TierMoves>)[Promoted, Demoted, Moving])
        {
            writer.WriteInt64(moves.Objects);
            writer.WriteInt64(moves.Bytes);
        }

        writer.WriteInt32(Heat.Count);
        foreach (HeatBucket bucket in Heat)
        {
            writer.WriteByte((byte)bucket.Level);
            writer.WriteInt64(bucket.Bytes);
            writer.WriteInt64(bucket.RequestsPerDay);
        }

        writer.WriteInt32(Sweeps.Count);
        foreach ((uint seed, TierSweep sweep) in Sweeps)
        {
            writer.WriteUInt32(seed);
            writer.WriteUInt32(sweep.Began.Value);
            writer.WriteInt64(sweep.Objects);
            writer.WriteInt64(sweep.Unsettled);
            writer.WriteInt64(sweep.Stubs);
            writer.WriteInt64(sweep.Records);
            writer.WriteByte((byte)sweep.Stuck.Obstacle);
            if (sweep.Stuck.Obstacle != DrainObstacle.None)
            {
                writer.WriteString(sweep.Stuck.Name!);
            }
        }
    }

    private static TierStatistics Decode(ref WireReader reader) =>
        new()
        {
            Requests = reader.ReadCounter(),
            RequestBytes = reader.ReadCounter(),
            RecentRequestsPerDay = ReadRate(ref reader),
            Promoted = new TierMoves(reader.ReadTally(), reader.ReadCounter()),
            Demoted = new TierMoves(reader.ReadTally(), reader.ReadCounter()),
            Moving = new TierMoves(reader.ReadTally(), reader.ReadSize()),
            Heat = DecodeHeat(ref reader),
            Sweeps = DecodeSweeps(ref reader),
        };

    private static HeatBucket[] DecodeHeat(ref WireReader reader)
    {
        int count = reader.ReadCount(BucketBytes);
        if (count > HeatBucket.Levels)
        {
            throw new MalformedDataException($"{count} levels of heat; the limit is {HeatBucket.Levels}");
        }

        var heat = new HeatBucket[count];
        for (int i = 0; i < heat.Length; i++)
        {
            int level = Math.Min((int)reader.ReadByte(), HeatBucket.Levels - 1);
            heat[i] = new HeatBucket(level, reader.ReadSize(), ReadRate(ref reader));
        }

        return heat;
    }

    private static Dictionary<uint, TierSweep> DecodeSweeps(ref WireReader reader)
    {
        var sweeps = new Dictionary<uint, TierSweep>();
        for (int left = reader.ReadCount(SweepBytes); left > 0; left--)
        {
            sweeps[reader.ReadUInt32()] = new TierSweep(
                new Epoch(reader.ReadUInt32()),
                reader.ReadTally(),
                reader.ReadTally(),
                reader.ReadTally(),
                reader.ReadTally()
            )
            {
                Stuck = (DrainObstacle)reader.ReadByte() is not DrainObstacle.None and var obstacle
                    ? new StuckObject(obstacle, reader.ReadString())
                    : default,
            };
        }

        return sweeps;
    }

    private static long ReadRate(ref WireReader reader) => Math.Clamp(reader.ReadInt64(), 0, MostRequestsPerDay);
}
