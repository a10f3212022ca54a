using Storage.Wire;

namespace Storage.Cluster;

// Parts that the whole map and its increments write alike. Dictionaries are written in key order: equal maps, equal
// bytes.
internal static class MapCodec
{
    internal delegate T FieldReader<T>(ref WireReader reader, byte version);

    // The form of a map or an increment is the level that it came with. What later ones have more stands at the end;
    // those that a reader cannot do without say so.
    internal static void WriteForm(WireWriter writer, byte form)
    {
        writer.WriteByte(form);
        if (form >= FormatLevel.GrowingMap)
        {
            writer.WriteByte(FormatLevel.GrowingMap); // what a reader needs to know at least
        }
    }

    internal static byte ReadForm(ref WireReader reader, string what)
    {
        byte form = reader.ReadByte();
        byte needs = form < FormatLevel.GrowingMap ? form : reader.ReadByte();
        return form > 0 && needs <= FormatLevel.Newest
            ? Math.Min(form, FormatLevel.Newest)
            : throw new MalformedDataException(
                $"the {what} has format level {form} and needs {needs}; this program knows 1 to "
                    + $"{FormatLevel.Newest}: update it"
            );
    }

    internal static void ExpectEnd(in WireReader reader, byte form)
    {
        if (form < FormatLevel.GrowingMap)
        {
            reader.ExpectEnd();
        }
    }

    // Records of the first level cannot grow: they have a version alone, and monitors' not even that.
    internal static int BeginRecord(WireWriter writer, byte form, byte version, byte needs, bool hadVersion = true)
    {
        if (form >= FormatLevel.GrowingMap)
        {
            return GrowingRecord.Begin(writer, version, needs);
        }

        if (hadVersion)
        {
            writer.WriteByte(version);
        }

        return -1;
    }

    internal static void EndRecord(WireWriter writer, int start)
    {
        if (start >= 0)
        {
            GrowingRecord.End(writer, start);
        }
    }

    internal static T ReadRecord<T>(
        ref WireReader reader,
        byte form,
        byte newest,
        string what,
        FieldReader<T> read,
        bool hadVersion = true
    )
    {
        if (form < FormatLevel.GrowingMap)
        {
            return read(ref reader, hadVersion ? reader.ReadVersion(newest, what) : newest);
        }

        WireReader record = GrowingRecord.Read(ref reader, newest, what, out byte version);
        return read(ref record, version);
    }

    // A switch that is not known cannot be heeded.
    internal static ClusterFlags ReadFlags(ref WireReader reader)
    {
        int flags = reader.ReadInt32();
        return (flags & ~(int)ClusterFlags.All) == 0
            ? (ClusterFlags)flags
            : throw new MalformedDataException(
                $"the cluster map has flags 0x{flags & ~(int)ClusterFlags.All:x}, which this program does not know"
            );
    }

    internal static MonitorInfo[] ReadMonitors(ref WireReader reader, byte form)
    {
        var monitors = new MonitorInfo[reader.ReadCount(24)];
        for (int i = 0; i < monitors.Length; i++)
        {
            monitors[i] = MonitorInfo.Decode(ref reader, form);
        }

        return monitors;
    }

    internal static void WritePgTemp(WireWriter writer, IEnumerable<KeyValuePair<PgId, OsdId[]>> entries)
    {
        KeyValuePair<PgId, OsdId[]>[] ordered = [.. entries.OrderBy(entry => entry.Key)];
        writer.WriteInt32(ordered.Length);
        foreach ((PgId group, OsdId[] osds) in ordered)
        {
            writer.WriteInt64(group.Pool);
            writer.WriteUInt32(group.Seed);
            writer.WriteInt32(osds.Length);
            foreach (OsdId osd in osds)
            {
                writer.WriteInt32(osd.Value);
            }
        }
    }

    internal static void ReadPgTemp(ref WireReader reader, Dictionary<PgId, OsdId[]> entries)
    {
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            var group = new PgId(reader.ReadInt64(), reader.ReadUInt32());
            var osds = new OsdId[reader.ReadCount(4)];
            for (int j = 0; j < osds.Length; j++)
            {
                osds[j] = new OsdId(reader.ReadInt32());
            }

            entries[group] = osds;
        }
    }

    internal static void WritePrimaries(WireWriter writer, IReadOnlyDictionary<PgId, OsdId> entries)
    {
        writer.WriteInt32(entries.Count);
        foreach ((PgId group, OsdId primary) in entries.OrderBy(entry => entry.Key))
        {
            writer.WriteInt64(group.Pool);
            writer.WriteUInt32(group.Seed);
            writer.WriteInt32(primary.Value);
        }
    }

    internal static void ReadPrimaries(ref WireReader reader, Dictionary<PgId, OsdId> entries)
    {
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            var group = new PgId(reader.ReadInt64(), reader.ReadUInt32());
            entries[group] = new OsdId(reader.ReadInt32());
        }
    }

    internal static void WriteUpmap(
        WireWriter writer,
        IEnumerable<KeyValuePair<PgId, (OsdId From, OsdId To)[]>> entries
    )
    {
        KeyValuePair<PgId, (OsdId From, OsdId To)[]>[] ordered = [.. entries.OrderBy(entry => entry.Key)];
        writer.WriteInt32(ordered.Length);
        foreach ((PgId group, (OsdId From, OsdId To)[] pairs) in ordered)
        {
            writer.WriteInt64(group.Pool);
            writer.WriteUInt32(group.Seed);
            writer.WriteInt32(pairs.Length);
            foreach ((OsdId from, OsdId to) in pairs)
            {
                writer.WriteInt32(from.Value);
                writer.WriteInt32(to.Value);
            }
        }
    }

    internal static void ReadUpmap(ref WireReader reader, Dictionary<PgId, (OsdId From, OsdId To)[]> entries)
    {
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            var group = new PgId(reader.ReadInt64(), reader.ReadUInt32());
            var pairs = new (OsdId, OsdId)[reader.ReadCount(8)];
            for (int j = 0; j < pairs.Length; j++)
            {
                pairs[j] = (new OsdId(reader.ReadInt32()), new OsdId(reader.ReadInt32()));
            }

            entries[group] = pairs;
        }
    }
}
