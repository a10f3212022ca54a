using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Scrubs shards. Each member has other bytes, so it makes a <see cref="ShardDigest"/> of them, which the
/// primary puts into the parity equations.</summary>
/// <param name="state">The group's.</param>
/// <param name="layout">The pool's.</param>
internal sealed class ShardScrubRules(GroupState state, StripeLayout layout) : ScrubRules
{
    public override bool HasShardDigests => true;

    public override bool MendsWithoutSalvage => false;

    public override ObjectScan BeginScan(ObjectId id, long storedBytes) =>
        new ShardScan(id, storedBytes, state.Info.Shard, state.Missing.ContainsKey(id));

    public override IObjectComparison BeginComparison(IReadOnlyList<(OsdId Osd, ScrubMap Map)> maps, bool deep) =>
        new ShardComparison(layout, maps, [.. maps.Select(map => ShardOf(map.Osd))], state.Self, deep);

    private int ShardOf(OsdId osd) => osd == state.Self ? state.Info.Shard : state.Peers[osd].Info.Shard;

    private sealed class ShardScan : ObjectScan
    {
        private const int MostDamagedBlocks = 16; // a failing disk may take seconds for each

        private readonly int _shard;

        // The shard is read block by block up to this offset, to find the rows that made a longer read fail.
        private long _searchEnd;
        private UInt128 _damagedRows;
        private int _damagedBlocks;

        public ShardScan(ObjectId id, long storedBytes, int shard, bool isMissing)
            : base(id, storedBytes)
        {
            _shard = shard;
            Entry = Entry with { Size = 0 }; // the block map tells

            // A read has found this shard damaged, and it has not been rebuilt yet. It is no witness for the others.
            Flag(isMissing ? ScrubEntryFlags.ReadError : ScrubEntryFlags.None);
        }

        public override int PieceBytes => Offset < _searchEnd ? StripeLayout.BlockBytes : ReadBytes;

        public override void AddHole(long end) => Offset = end; // holes add nothing to the digest

        public override void AddData(ReadOnlySpan<byte> data)
        {
            Entry = Entry with { ShardData = Entry.ShardData ^ ShardDigest.Of(Offset, data) };
            Offset += data.Length;
        }

        // Shards that are damaged in different rows can be rebuilt from each other, so it matters where the damage is.
        public override void AddReadError()
        {
            if (Offset >= _searchEnd)
            {
                _searchEnd = Offset + ReadBytes;
            }
            else if (++_damagedBlocks <= MostDamagedBlocks)
            {
                _damagedRows |= UInt128.One << (int)(Offset / StripeLayout.BlockBytes % ScrubEntry.RowBits);
                Offset += StripeLayout.BlockBytes;
            }
            else
            {
                (_damagedRows, Offset) = (UInt128.MaxValue, StoredBytes);
            }
        }

        public override ScrubEntry Finish() =>
            _damagedRows == 0
                ? Entry
                : Entry with
                {
                    Flags = Entry.Flags | ScrubEntryFlags.ReadError,
                    ReadableRows = ~_damagedRows,
                };

        protected override ReadOnlySpan<byte> TakeOwnPart(string name, ReadOnlySpan<byte> value)
        {
            if (name != BlockMap.Attribute)
            {
                return value;
            }

            Flag(IsOwnMap(value, out long size) ? ScrubEntryFlags.None : ScrubEntryFlags.WrongShard);
            Entry = Entry with { Size = size };
            return value[Math.Min(value.Length, BlockMap.ShardAt + 1)..];
        }

        private bool IsOwnMap(ReadOnlySpan<byte> packed, out long size)
        {
            try
            {
                var map = new BlockMap(packed);
                size = map.Size;
                return map.Shard == _shard;
            }
            catch (MalformedDataException)
            {
                size = 0;
                return false;
            }
        }
    }
}
