using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>What a checkpoint says about the journal. Little-endian with a version byte, under the key
/// <c>S</c>.</summary>
internal readonly record struct StoreState(
    Guid Store,
    ulong LastTransaction,
    ulong LastNumber,
    ulong Epoch,
    ulong EpochStart,
    long TailPosition,
    ulong TailSequence,
    bool HasShards = false,
    JournalDamage Damage = default
)
{
    // 2: collections have logs, which a build that knows only 1 would lose. 3: block maps and the journal may tell of
    // compressed data. 4: in the journal, room is left over where compressed data was made after its transaction.
    private const byte Version = 4;

    // As 4, where there are collections with shard numbers: who does not know those would give their space away.
    private const byte WithShards = 5;

    public void Write(WireWriter writer)
    {
        writer.Clear();
        writer.WriteByte(HasShards ? WithShards : Version);
        Store.TryWriteBytes(writer.Reserve(16));
        writer.WriteUInt64(LastTransaction);
        writer.WriteUInt64(LastNumber);
        writer.WriteUInt64(Epoch);
        writer.WriteUInt64(EpochStart);
        writer.WriteInt64(TailPosition);
        writer.WriteUInt64(TailSequence);
        if (Damage != default)
        {
            // Older releases do not read on.
            writer.WriteUInt64(Damage.TornAt);
            writer.WriteUInt64(Damage.RottenAt);
            writer.WriteUInt64(Damage.CutAt);
        }
    }

    public static StoreState Read(ReadOnlySpan<byte> value)
    {
        var reader = new WireReader(value);
        byte version = reader.ReadVersion(WithShards, "store state");
        return new StoreState(
            new Guid(reader.ReadRaw(16)),
            reader.ReadUInt64(),
            reader.ReadUInt64(),
            reader.ReadUInt64(),
            reader.ReadUInt64(),
            reader.ReadInt64(),
            reader.ReadUInt64(),
            version == WithShards,
            reader.Remaining > 0 ? new(reader.ReadUInt64(), reader.ReadUInt64(), reader.ReadUInt64()) : default
        );
    }
}
