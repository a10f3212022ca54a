using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Objects that lack acknowledged writes for good: the PG had forgotten those writes, and changed the objects again
/// before it learned of them. The objects can be read, and stay named until an operator accepts them as they are.
/// </summary>
/// <param name="Found">The interval in which the last of them was found.</param>
/// <param name="Heads">The live objects; after a split also those of other PGs.</param>
/// <param name="IsCut">There may be more, because they are too many or the PG's log no longer tells.</param>
internal sealed record OutdatedObjects(Epoch Found, ObjectId[] Heads, bool IsCut)
{
    // The record travels with the PG's history.
    private const int MostNamed = 256;

    public static OutdatedObjects None { get; } = new(Epoch.None, [], false);

    /// <summary>Whether an operator has yet to accept something.</summary>
    public bool IsOpen => Heads.Length > 0 || IsCut;

    public static OutdatedObjects Decode(ref WireReader reader)
    {
        Epoch found = reader.ReadEpoch();
        var heads = new ObjectId[reader.ReadCount(12)];
        for (int i = 0; i < heads.Length; i++)
        {
            heads[i] = ObjectId.Decode(ref reader);
        }

        return new OutdatedObjects(found, heads, reader.ReadBoolean());
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Found.Value);
        writer.WriteInt32(Heads.Length);
        Array.ForEach(Heads, head => head.Encode(writer));
        writer.WriteBoolean(IsCut);
    }

    /// <summary>These, and those that an interval has found.</summary>
    public OutdatedObjects With(Epoch interval, IEnumerable<ObjectId> heads, bool isCut)
    {
        ObjectId[] all = [.. Heads.Union(heads)];
        return new OutdatedObjects(interval, [.. all.Take(MostNamed)], IsCut || isCut || all.Length > MostNamed);
    }

    /// <summary>The record after an operator has accepted it.</summary>
    public OutdatedObjects Accept() => new(Found, [], false);

    /// <summary>Whether this record is of a later finding than another, or accepts the same one.</summary>
    public bool Supersedes(OutdatedObjects other) =>
        Found == other.Found ? other.IsOpen && !IsOpen : Found > other.Found;

    /// <summary>How many a PG has to report. Those without a name count as one.</summary>
    public int CountIn(GroupState state) => IsOpen ? Heads.Count(head => state.Holds(head.Hash)) + (IsCut ? 1 : 0) : 0;
}
