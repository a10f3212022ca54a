using System.Numerics;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Database value of a <see cref="SpacePage"/>: <c>version(1) planes(1) { edges(1) … }</c>. A plane is told by its
/// runs: <c>edges</c> places of two bytes, ascending, at which its bits change, beginning with 0. Where that would be
/// longer, <c>edges</c> is 255 and the plane's 256 bytes follow. A page whose summary says all has no value.
/// </summary>
internal static class SpacePageFormat
{
    private const byte Version = 1;
    private const byte Plain = 255;
    private const int MostEdges = 127;
    private const int MostPlanes = 48; // more references than a database can hold block maps
    private const int Stretches = SpacePage.Stretches;

    public static void Write(WireWriter writer, SpacePage page)
    {
        ReadOnlySpan<ulong> planes = page.Planes;
        writer.Clear();
        writer.WriteByte(Version);
        writer.WriteByte((byte)(planes.Length / Stretches));
        for (int at = 0; at < planes.Length; at += Stretches)
        {
            WritePlane(writer, planes.Slice(at, Stretches));
        }
    }

    /// <summary>Makes a page what the database has of it.</summary>
    /// <param name="page">Gets the counts.</param>
    /// <param name="index">Which page of the disk.</param>
    /// <param name="summary">What the summary says of it.</param>
    /// <param name="value">Its value; ignored if the summary says all.</param>
    /// <exception cref="MalformedDataException">It is missing, damaged, or not what the summary says.</exception>
    public static void Read(SpacePage page, int index, byte summary, ReadOnlySpan<byte> value)
    {
        if (!SpaceSummary.NeedsRecord(summary))
        {
            Span<ulong> plane = stackalloc ulong[Stretches];
            plane.Fill(summary == SpaceSummary.Empty ? 0 : ulong.MaxValue);
            page.Reset(index, plane);
            return;
        }

        var reader = new WireReader(value.IsEmpty ? throw Damaged(index, "is missing") : value);
        reader.ReadVersion(Version, "page of the space map");
        int count = reader.ReadByte();
        if (count is 0 or > MostPlanes)
        {
            throw Damaged(index, $"has {count} planes");
        }

        Span<ulong> planes = stackalloc ulong[count * Stretches];
        for (int at = 0; at < planes.Length; at += Stretches)
        {
            ReadPlane(ref reader, planes.Slice(at, Stretches), index);
        }

        reader.ExpectEnd();
        for (int at = Stretches; at < planes.Length; at++)
        {
            if ((planes[at] & ~planes[at % Stretches]) != 0)
            {
                throw Damaged(index, "shares units that are free");
            }
        }

        page.Reset(index, planes);
        if (SpaceSummary.Of(page) != summary)
        {
            throw Damaged(index, "is not what its summary says");
        }
    }

    private static ulong EdgesOf(ReadOnlySpan<ulong> plane, int stretch) =>
        plane[stretch] ^ ((plane[stretch] << 1) | (stretch == 0 ? 0 : plane[stretch - 1] >> 63));

    private static void WritePlane(WireWriter writer, ReadOnlySpan<ulong> plane)
    {
        int edges = 0;
        for (int stretch = 0; stretch < Stretches; stretch++)
        {
            edges += BitOperations.PopCount(EdgesOf(plane, stretch));
        }

        writer.WriteByte(edges > MostEdges ? Plain : (byte)edges);
        for (int stretch = 0; stretch < Stretches; stretch++)
        {
            if (edges > MostEdges)
            {
                writer.WriteUInt64(plane[stretch]);
                continue;
            }

            for (ulong left = EdgesOf(plane, stretch); left != 0; left &= left - 1)
            {
                writer.WriteUInt16(
                    (ushort)((stretch * SpacePage.StretchUnits) + BitOperations.TrailingZeroCount(left))
                );
            }
        }
    }

    private static void ReadPlane(ref WireReader reader, scoped Span<ulong> plane, int index)
    {
        int edges = reader.ReadByte();
        if (edges == Plain)
        {
            for (int stretch = 0; stretch < Stretches; stretch++)
            {
                plane[stretch] = reader.ReadUInt64();
            }

            return;
        }

        plane.Clear();
        for (int last = -1; edges > 0; edges--)
        {
            int edge = reader.ReadUInt16();
            if (edge <= last || edge >= SpacePage.Units)
            {
                throw Damaged(index, $"has a run that begins at {edge}");
            }

            plane[edge / SpacePage.StretchUnits] ^= ulong.MaxValue << (edge % SpacePage.StretchUnits);
            last = edge;
        }

        // A stretch that ends inside a run of ones turns the next one over.
        for (int stretch = 1; stretch < Stretches; stretch++)
        {
            plane[stretch] ^= (ulong)((long)plane[stretch - 1] >> 63);
        }
    }

    private static MalformedDataException Damaged(int index, string how) =>
        new($"page {index} of the space map {how}; {SpaceState.Remedy}");
}
