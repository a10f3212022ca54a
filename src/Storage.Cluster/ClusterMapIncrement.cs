using Storage.Wire;

namespace Storage.Cluster;

/// <summary>One change of the cluster map: epoch n → n+1. Small, whatever the cluster's size. Lists that are empty
/// change nothing.</summary>
public sealed class ClusterMapIncrement
{
    /// <summary>The epoch this makes; applies only to the epoch before.</summary>
    public required Epoch Epoch { get; init; }

    /// <summary>The level of the map that it makes, which is also how it is written; a lower one than the map has
    /// changes nothing.</summary>
    public byte Level { get; init; } = FormatLevel.First;

    /// <summary>When it was made, milliseconds since 1970 UTC.</summary>
    public long ModifiedUnixMilliseconds { get; init; }

    /// <summary>New flags, if they change.</summary>
    public ClusterFlags? Flags { get; set; }

    /// <summary>New CRUSH map in Ceph's binary form, if it changes.</summary>
    public byte[]? Crush { get; set; }

    /// <summary>New list of monitors, if it changes.</summary>
    public IReadOnlyList<MonitorInfo>? Monitors { get; set; }

    /// <summary>OSDs added or changed.</summary>
    public List<OsdInfo> Osds { get; } = [];

    /// <summary>OSDs removed from the map.</summary>
    public List<OsdId> RemovedOsds { get; } = [];

    /// <summary>Pools added or changed.</summary>
    public List<PoolInfo> Pools { get; } = [];

    /// <summary>What changed in the sets of removed snapshots of pools that were there before, by pool. Those sets are
    /// as long as there are snapshots: from <see cref="FormatLevel.GrowingMap"/> on, a changed pool is written without
    /// them.</summary>
    public Dictionary<long, SnapshotChange> Snapshots { get; } = [];

    /// <summary>Pools removed.</summary>
    public List<long> RemovedPools { get; } = [];

    /// <summary>Acting sets set for the time being; an empty array ends it.</summary>
    public Dictionary<PgId, OsdId[]> PgTemp { get; } = [];

    /// <summary>Exceptions to CRUSH: pairs (from, to); an empty array ends them.</summary>
    public Dictionary<PgId, (OsdId From, OsdId To)[]> UpmapItems { get; } = [];

    /// <summary>Members that are to come first in their PGs' up sets; <see cref="OsdId.None"/> ends that.</summary>
    public Dictionary<PgId, OsdId> UpmapPrimaries { get; } = [];

    /// <summary>Clients and owners of locks fenced, or fenced for another time.</summary>
    public Dictionary<ulong, Fence> Blocklisted { get; } = [];

    /// <summary>Those no longer fenced.</summary>
    public List<ulong> Unblocklisted { get; } = [];

    /// <summary>Settings changed; null removes one.</summary>
    public SortedDictionary<string, string?> Configuration { get; } = new(StringComparer.Ordinal);

    /// <summary>What changes in who may do what (<see cref="ClusterSecurity.ChangesSince"/>).</summary>
    public byte[] Security { get; set; } = [];

    /// <summary>The history that it builds on; see <see cref="MapLineage.Seal"/>.</summary>
    public LineageLink Link { get; internal set; }

    /// <summary>Writes the increment.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        MapCodec.WriteForm(writer, Level);
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt64(ModifiedUnixMilliseconds);
        writer.WriteBoolean(Flags.HasValue);
        if (Flags.HasValue)
        {
            writer.WriteInt32((int)Flags.Value);
        }

        writer.WriteBytes(Crush);
        writer.WriteBoolean(Monitors is not null);
        if (Monitors is not null)
        {
            writer.WriteInt32(Monitors.Count);
            foreach (MonitorInfo monitor in Monitors)
            {
                monitor.Encode(writer, Level);
            }
        }

        writer.WriteInt32(Osds.Count);
        Osds.ForEach(osd => osd.Encode(writer, Level));
        writer.WriteInt32(RemovedOsds.Count);
        RemovedOsds.ForEach(osd => writer.WriteInt32(osd.Value));
        writer.WriteInt32(Pools.Count);
        Pools.ForEach(pool => WithoutKnown(pool).Encode(writer, Level));
        writer.WriteInt32(RemovedPools.Count);
        RemovedPools.ForEach(writer.WriteInt64);
        MapCodec.WritePgTemp(writer, PgTemp);
        MapCodec.WriteUpmap(writer, UpmapItems);
        writer.WriteInt32(Blocklisted.Count);
        foreach ((ulong client, Fence fence) in Blocklisted.OrderBy(entry => entry.Key))
        {
            writer.WriteUInt64(client);
            writer.WriteInt64(fence.Pack());
        }

        writer.WriteInt32(Unblocklisted.Count);
        Unblocklisted.ForEach(writer.WriteUInt64);
        writer.WriteInt32(Configuration.Count);
        foreach ((string name, string? value) in Configuration)
        {
            writer.WriteString(name);
            writer.WriteBoolean(value is not null);
            writer.WriteString(value ?? "");
        }

        if (Level >= FormatLevel.GrowingMap)
        {
            writer.WriteInt32(Snapshots.Count);
            foreach ((long pool, SnapshotChange change) in Snapshots.OrderBy(entry => entry.Key))
            {
                writer.WriteInt64(pool);
                change.Encode(writer);
            }
        }

        if (Level >= FormatLevel.Identities)
        {
            writer.WriteBytes(Security);
        }

        if (Level >= FormatLevel.SickDisks)
        {
            writer.WriteUInt64(Link.Parent);
            writer.WriteUInt64(Link.Hash);
            writer.WriteBoolean(Link.BeginsBranch);
        }

        if (Level >= FormatLevel.UpmapPrimaries)
        {
            MapCodec.WritePrimaries(writer, UpmapPrimaries);
        }
    }

    private PoolInfo WithoutKnown(PoolInfo pool) =>
        Level >= FormatLevel.GrowingMap && Snapshots.TryGetValue(pool.Id, out SnapshotChange? change)
            ? pool with
            {
                RemovedSnapshots = SnapshotIntervals.Empty,
                PurgedSnapshots = SnapshotIntervals.Empty,
                VolumeBarriers = pool.VolumeBarriers.Since(change.BarrierBefore),
            }
            : pool;

    /// <summary>Packs the increment.</summary>
    /// <returns>What <see cref="Encode"/> writes.</returns>
    public byte[] ToArray()
    {
        var writer = new WireWriter();
        Encode(writer);
        return writer.ToArray();
    }

    /// <summary>Reads an increment.</summary>
    /// <param name="data">The packed increment.</param>
    /// <returns>The increment.</returns>
    /// <exception cref="MalformedDataException">The bytes are no increment.</exception>
    public static ClusterMapIncrement Decode(ReadOnlySpan<byte> data)
    {
        var reader = new WireReader(data);
        byte form = MapCodec.ReadForm(ref reader, "cluster map increment");
        var increment = new ClusterMapIncrement
        {
            Level = data[0],
            Epoch = new Epoch(reader.ReadUInt32()),
            ModifiedUnixMilliseconds = reader.ReadInt64(),
        };
        if (reader.ReadBoolean())
        {
            increment.Flags = MapCodec.ReadFlags(ref reader);
        }

        ReadOnlySpan<byte> crush = reader.ReadBytes();
        increment.Crush = crush.IsEmpty ? null : crush.ToArray();
        if (reader.ReadBoolean())
        {
            increment.Monitors = MapCodec.ReadMonitors(ref reader, form);
        }

        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            increment.Osds.Add(OsdInfo.Decode(ref reader, form));
        }

        for (int i = reader.ReadCount(4); i > 0; i--)
        {
            increment.RemovedOsds.Add(new OsdId(reader.ReadInt32()));
        }

        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            increment.Pools.Add(PoolInfo.Decode(ref reader, form));
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            increment.RemovedPools.Add(reader.ReadInt64());
        }

        MapCodec.ReadPgTemp(ref reader, increment.PgTemp);
        MapCodec.ReadUpmap(ref reader, increment.UpmapItems);
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            increment.Blocklisted[reader.ReadUInt64()] = Fence.Unpack(reader.ReadInt64());
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            increment.Unblocklisted.Add(reader.ReadUInt64());
        }

        for (int i = reader.ReadCount(9); i > 0; i--)
        {
            string name = reader.ReadString();
            bool present = reader.ReadBoolean();
            string value = reader.ReadString();
            increment.Configuration[name] = present ? value : null;
        }

        if (form >= FormatLevel.GrowingMap)
        {
            for (int i = reader.ReadCount(8 + SnapshotChange.SmallestSize); i > 0; i--)
            {
                increment.Snapshots[reader.ReadInt64()] = SnapshotChange.Decode(ref reader);
            }
        }

        if (form >= FormatLevel.Identities)
        {
            increment.Security = reader.ReadBytes().ToArray();
        }

        if (form >= FormatLevel.SickDisks)
        {
            increment.Link = new LineageLink(reader.ReadUInt64(), reader.ReadUInt64(), reader.ReadBoolean());
        }

        if (form >= FormatLevel.UpmapPrimaries)
        {
            MapCodec.ReadPrimaries(ref reader, increment.UpmapPrimaries);
        }

        MapCodec.ExpectEnd(in reader, form);
        return increment;
    }
}
