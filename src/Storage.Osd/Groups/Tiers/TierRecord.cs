using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What one tier knows of one object; part of the object's snapshot set. The default says that the tier has nothing.
/// Generations are never used twice, so a record that was left never comes back with another meaning.
/// <code>flags u8 (1 arriving, 2 settled, 4 gone), generation u64, leaving u64, forward pool i64, generation u64</code>
/// </summary>
public readonly record struct TierRecord
{
    internal const int PackedLength = 33;

    /// <summary>Of the copy in this tier; 0 if there is none.</summary>
    public ulong Generation { get; init; }

    /// <summary>A mover is writing that copy, or has not yet said that it counts. It does count as soon as the object's
    /// former tier forwards to it, and only then can a client learn its generation.</summary>
    public bool IsArriving { get; init; }

    /// <summary>The generation of the arriving copy to which this tier may hand the object over; 0 for none. Whoever
    /// wants to drop that copy clears this first.</summary>
    public ulong Leaving { get; init; }

    /// <summary>Where the object has gone. The directory keeps this as long as the object is in another tier, the other
    /// tiers only until the directory knows.</summary>
    public ObjectPlace Forward { get; init; }

    /// <summary>In the directory: nothing depends on <see cref="Forward"/> but finding the object.</summary>
    public bool IsSettled { get; init; }

    /// <summary>The object was removed here with all its clones, and the directory may not know yet.</summary>
    public bool IsGone { get; init; }

    /// <summary>Whether the object lives here, and no move of it has begun.</summary>
    public bool IsAtRest => Generation != 0 && this == At(Generation);

    /// <summary>Whether it is a directory's pointer with no move under way.</summary>
    public bool IsStub => Forward != default && this == StubTo(Forward);

    /// <summary>Of an object that was given up with its record, and that nobody has written since. What was lost may
    /// have been only a stub or an arriving copy, so it gives way to the object in any other tier.</summary>
    internal static TierRecord Placeholder => At(ObjectPlace.Missing + 1);

    /// <summary>Of an object that lives here.</summary>
    public static TierRecord At(ulong generation) => new() { Generation = generation };

    /// <summary>Of a directory, for an object that lives in another tier.</summary>
    public static TierRecord StubTo(ObjectPlace place) => new() { Forward = place, IsSettled = true };

    /// <summary>Whether the record is worth an empty object in a pool. A directory needs none to say
    /// "missing".</summary>
    internal bool OutlivesObject(bool isDirectory) =>
        this != default && !(isDirectory && Generation != 0 && !IsArriving);

    internal void Encode(WireWriter writer)
    {
        writer.WriteByte((byte)((IsArriving ? 1 : 0) | (IsSettled ? 2 : 0) | (IsGone ? 4 : 0)));
        writer.WriteUInt64(Generation);
        writer.WriteUInt64(Leaving);
        writer.WriteInt64(Forward.Pool);
        writer.WriteUInt64(Forward.Generation);
    }

    internal static TierRecord Decode(ref WireReader reader)
    {
        byte flags = reader.ReadByte();
        return new TierRecord
        {
            IsArriving = (flags & 1) != 0,
            IsSettled = (flags & 2) != 0,
            IsGone = (flags & 4) != 0,
            Generation = reader.ReadUInt64(),
            Leaving = reader.ReadUInt64(),
            Forward = new ObjectPlace(reader.ReadInt64(), reader.ReadUInt64()),
        };
    }
}
