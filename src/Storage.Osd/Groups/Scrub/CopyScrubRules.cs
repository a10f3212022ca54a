using Storage.Cluster;
using Storage.Coding;

namespace Storage.Osd;

/// <summary>Scrubs whole copies. All members have the same bytes, so they compare a CRC-32C of them.</summary>
/// <param name="state">The group's.</param>
internal sealed class CopyScrubRules(GroupState state) : ScrubRules
{
    public override bool HasShardDigests => false;

    public override bool MendsWithoutSalvage => true;

    public override ObjectScan BeginScan(ObjectId id, long storedBytes) => new CopyScan(id, storedBytes);

    public override IObjectComparison BeginComparison(IReadOnlyList<(OsdId Osd, ScrubMap Map)> maps, bool deep) =>
        new ReplicaComparison(maps, state.Self, deep);

    private sealed class CopyScan(ObjectId id, long storedBytes) : ObjectScan(id, storedBytes)
    {
        private const int HoleBytes = 4 << 20;

        private static readonly byte[] s_zeroes = new byte[64 << 10];

        // Another member may store zeroes where this one has a hole.
        public override void AddHole(long end)
        {
            end = Math.Min(end, Offset + HoleBytes);
            while (Offset < end)
            {
                AddData(s_zeroes.AsSpan(0, (int)Math.Min(end - Offset, s_zeroes.Length)));
            }
        }

        public override void AddData(ReadOnlySpan<byte> data)
        {
            Entry = Entry with { Data = Crc32C.Compute(data, Entry.Data) };
            Offset += data.Length;
        }

        public override void AddReadError() =>
            Entry = Entry with { Data = 0, Flags = Entry.Flags | ScrubEntryFlags.ReadError };
    }
}
