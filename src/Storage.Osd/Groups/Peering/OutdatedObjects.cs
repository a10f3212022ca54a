using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Objects that lack acknowledged writes for good: the PG had forgotten those writes, and changed the objects again
/// before it learned of them. The objects can be read, and stay named until an operator accepts them as they are.
/// Those of S3 leave earlier, through the <see cref="OutdatedGate"/>.
/// </summary>
/// <param name="Found">The interval in which the last of them was found.</param>
/// <param name="Heads">The live objects; after a split also those of other PGs.</param>
/// <param name="IsCut">There may be more, because they are too many or the PG's log no longer tells.</param>
internal sealed record OutdatedObjects(Epoch Found, ObjectId[] Heads, bool IsCut)
{
    // The record travels with the PG's history.
    private const int MostNamed = 256;
    private const byte CutWithUnnamed = 2;

    public static OutdatedObjects None { get; } = new(Epoch.None, [], false);

    /// <summary>Some were found for whose names there was no room. Then <see cref="IsCut"/> holds too.</summary>
    public bool HasUnnamed { get; private init; }

    /// <summary>Whether an operator has yet to accept something.</summary>
    public bool IsOpen => Heads.Length > 0 || IsCut;

    private int Left => Heads.Length + (IsCut ? 1 : 0);

    public static OutdatedObjects Decode(ref WireReader reader)
    {
        Epoch found = reader.ReadEpoch();
        var heads = new ObjectId[reader.ReadCount(12)];
        for (int i = 0; i < heads.Length; i++)
        {
            heads[i] = ObjectId.Decode(ref reader);
        }

        byte cut = reader.ReadByte();
        return new OutdatedObjects(found, heads, cut != 0) { HasUnnamed = cut == CutWithUnnamed };
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Found.Value);
        writer.WriteInt32(Heads.Length);
        Array.ForEach(Heads, head => head.Encode(writer));
        writer.WriteByte(HasUnnamed ? CutWithUnnamed : Convert.ToByte(IsCut));
    }

    /// <summary>These, and those that an interval has found.</summary>
    public OutdatedObjects With(Epoch interval, IEnumerable<ObjectId> heads, bool isCut)
    {
        // Records of S3 come first, because only shards are marked without a name.
        ObjectId[] all = [.. Heads.Union(heads).OrderBy(head => !BucketObjects.IsRecord(head.Name))];
        bool hasUnnamed = HasUnnamed || all.Length > MostNamed;
        return new(interval, [.. all.Take(MostNamed)], IsCut || isCut || hasUnnamed) { HasUnnamed = hasUnnamed };
    }

    /// <summary>The record after an operator has accepted it.</summary>
    public OutdatedObjects Accept() => new(Found, [], false);

    /// <summary>The record without objects that tell of their loss themselves.</summary>
    public OutdatedObjects Without(IEnumerable<ObjectId> marked) => this with { Heads = [.. Heads.Except(marked)] };

    /// <summary>Whether an object is named, or is an index shard that may be one of the unnamed.</summary>
    public bool Includes(ObjectId head) =>
        Array.IndexOf(Heads, head) >= 0
        || (HasUnnamed && head.Name.StartsWith(BucketObjects.ShardPrefix, StringComparison.Ordinal));

    /// <summary>Whether this record is of a later finding than another, or has less left of the same one.</summary>
    public bool Supersedes(OutdatedObjects other) => Found == other.Found ? Left < other.Left : Found > other.Found;

    /// <summary>How many a PG has to report. Those without a name count as one.</summary>
    public int CountIn(GroupState state) => IsOpen ? Heads.Count(head => state.Holds(head.Hash)) + (IsCut ? 1 : 0) : 0;
}
