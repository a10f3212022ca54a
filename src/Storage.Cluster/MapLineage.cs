using System.Buffers.Binary;
using System.Security.Cryptography;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>Ties a change of the map to the history that it builds on.</summary>
/// <param name="Parent">The <see cref="MapLineage.Hash"/> of the map before the change.</param>
/// <param name="Hash">That of the map after the change.</param>
/// <param name="BeginsBranch">Whether another process of a monitor has made the change before this one.</param>
public readonly record struct LineageLink(ulong Parent, ulong Hash, bool BeginsBranch);

/// <summary>
/// Tells from which history a map comes. A hash of all changes shows whether the next change builds on this very map.
/// Maps that are many epochs apart are compared by <em>branches</em>: a branch is a run of epochs that one process of
/// a monitor has made. A monitor that starts from an older copy of its folder begins a branch that no OSD's map has.
/// </summary>
public sealed class MapLineage
{
    private const int MostBranches = 32;

    private readonly (Epoch From, ulong Id)[] _branches; // oldest first

    private MapLineage(ulong hash, (Epoch From, ulong Id)[] branches) => (Hash, _branches) = (hash, branches);

    /// <summary>The lineage of a first map, and of all maps below <see cref="FormatLevel.SickDisks"/>.</summary>
    public static MapLineage None { get; } = new(0, []);

    /// <summary>A hash of all changes that have led to the map; 0 if they are not known.</summary>
    public ulong Hash { get; }

    /// <summary>The hash with which the map's branch began; 0 if that is not known.</summary>
    public ulong Branch => _branches.Length == 0 ? 0 : _branches[^1].Id;

    /// <summary>Sets the link of the next change, if its level has links. Nothing may be added to it later.</summary>
    public void Seal(ClusterMapIncrement change, bool beginsBranch)
    {
        if (change.Level >= FormatLevel.SickDisks)
        {
            change.Link = new LineageLink(Hash, 0, beginsBranch);
            ulong hash = BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(change.ToArray()));
            change.Link = change.Link with { Hash = Math.Max(hash, 1) };
        }
    }

    /// <summary>Whether a change of the next epoch builds on this history, as far as that is known.</summary>
    public bool Accepts(ClusterMapIncrement change) => Hash == 0 || change.Link.Parent == Hash;

    // Whether a map of an earlier epoch is known not to be an ancestor. A map that has a branch has no descendant
    // without a hash.
    internal bool Excludes(MapStamp older)
    {
        ulong branch = Array.FindLast(_branches, one => one.From <= older.Epoch).Id;
        return older.Branch != 0 && (Hash == 0 || (branch != 0 && branch != older.Branch));
    }

    internal MapLineage After(ClusterMapIncrement change) =>
        change.Link.Hash == 0 ? this
        : change.Link.BeginsBranch
            ? new(change.Link.Hash, [.. _branches.TakeLast(MostBranches - 1), (change.Epoch, change.Link.Hash)])
        : new(change.Link.Hash, _branches);

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt64(Hash);
        writer.WriteInt32(_branches.Length);
        foreach ((Epoch from, ulong id) in _branches)
        {
            writer.WriteUInt32(from.Value);
            writer.WriteUInt64(id);
        }
    }

    internal static MapLineage Decode(ref WireReader reader)
    {
        ulong hash = reader.ReadUInt64();
        var branches = new (Epoch, ulong)[reader.ReadCount(sizeof(uint) + sizeof(ulong))];
        for (int i = 0; i < branches.Length; i++)
        {
            branches[i] = (new Epoch(reader.ReadUInt32()), reader.ReadUInt64());
        }

        return new MapLineage(hash, branches);
    }
}
