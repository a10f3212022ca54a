using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The one write of which moves are made: it replaces a tier's record of an object, if that is as expected. Where the
/// generation changes, the object's data and clones go with the old one.
/// <code>expected, next, planned u32, if version u64, only if empty bool, bytes i64, reason u8, heat f32 twice</code>
/// </summary>
/// <param name="Expected">The record that must be there.</param>
/// <param name="Next">The record to write; the default removes everything.</param>
internal readonly record struct RecordSwap(TierRecord Expected, TierRecord Next)
{
    /// <summary>The <see cref="PoolTiering.Changed"/> that the sender went by.</summary>
    public Epoch Planned { get; init; }

    /// <summary>The number of the version that the object must have; 0 for any.</summary>
    public ulong IfVersion { get; init; }

    /// <summary>The tier must have neither the live object nor a clone.</summary>
    public bool OnlyIfEmpty { get; init; }

    /// <summary>For a copy that begins to arrive: about how much data will follow.</summary>
    public long Bytes { get; init; }

    /// <summary>For a copy that begins to arrive: what <see cref="TierPolicy"/> at the source says of the
    /// object.</summary>
    public MoveClaim Claim { get; init; }

    /// <summary>Whether a copy begins to arrive.</summary>
    public bool Begins => Next.IsArriving && Next.Generation != Expected.Generation;

    /// <summary>Whether the rules of moves allow it. Movers assert this, and tiers refuse any other swap.</summary>
    public bool KeepsRules =>
        Next.Generation == Expected.Generation ? KeepsStay
        : Next.Generation != 0 ? BeginsStay
        : EndsStay;

    // A copy that counts never becomes an arriving one again, and forwards nowhere. Only an object at rest begins to
    // leave.
    private bool KeepsStay =>
        (Expected.IsArriving || !Next.IsArriving)
        && (Next.Generation == 0 || Next.IsArriving || Next.Forward == default)
        && (Next.Leaving == 0 || (Expected.IsAtRest && Next.Leaving != Next.Generation));

    // A generation enters a tier as an arriving copy, and never in place of another.
    private bool BeginsStay => Expected.Generation == 0 && Next is { IsArriving: true, Leaving: 0 };

    // A copy that counts goes only under a guard against a client's write. It is handed over only to the copy that its
    // record has announced. A placeholder's record is its own guard, because a write replaces that.
    private bool EndsStay =>
        Expected.IsArriving
        || Expected == TierRecord.Placeholder
        || (
            (IfVersion != 0 || OnlyIfEmpty) && (Next.Forward == default || Next.Forward.Generation == Expected.Leaving)
        );

    public byte[] Encode()
    {
        var writer = new WireWriter(128);
        Expected.Encode(writer);
        Next.Encode(writer);
        writer.WriteUInt32(Planned.Value);
        writer.WriteUInt64(IfVersion);
        writer.WriteBoolean(OnlyIfEmpty);
        writer.WriteInt64(Bytes);
        Claim.Encode(writer);
        return writer.ToArray();
    }

    /// <summary>Null if the bytes are no swap.</summary>
    public static RecordSwap? Decode(ReadOnlySpan<byte> packed)
    {
        if (packed.Length != (2 * TierRecord.PackedLength) + 21 + MoveClaim.PackedLength)
        {
            return null;
        }

        var reader = new WireReader(packed);
        return new RecordSwap(TierRecord.Decode(ref reader), TierRecord.Decode(ref reader))
        {
            Planned = new Epoch(reader.ReadUInt32()),
            IfVersion = reader.ReadUInt64(),
            OnlyIfEmpty = reader.ReadByte() != 0,
            Bytes = reader.ReadInt64(),
            Claim = MoveClaim.Decode(ref reader),
        };
    }
}
