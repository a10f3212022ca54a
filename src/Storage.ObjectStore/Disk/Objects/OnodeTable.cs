using System.Runtime.CompilerServices;
using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>The cached entries of one collection, by name. It keeps only the last <see cref="ObjectId"/> alive.
/// Loop only.</summary>
internal sealed class OnodeTable
{
    private readonly ShardedMap<int, Onode> _firstOfHash = new();
    private Onode? _lastFound;
    private ObjectId? _lastAsked; // one request asks for its object about seven times

    /// <summary>The entry of a name; null if it is not cached.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Onode? Find(ObjectId id) => ReferenceEquals(id, _lastAsked) && _lastFound is { } last ? last : LookUp(id);

    private Onode? LookUp(ObjectId id)
    {
        _lastAsked = id;
        _firstOfHash.TryGetValue(id.GetHashCode(), out Onode? onode);
        while (onode is not null && !onode.Name.Is(id))
        {
            onode = onode.NextOfHash;
        }

        return _lastFound = onode;
    }

    /// <summary>Adds an entry whose name is not there.</summary>
    public void Add(Onode onode)
    {
        if (_firstOfHash.TryGetValue(onode.Name.HashCode, out Onode? first))
        {
            (onode.NextOfHash, first.NextOfHash) = (first.NextOfHash, onode);
        }
        else
        {
            _firstOfHash.Add(onode.Name.HashCode, onode);
        }
    }

    /// <summary>Removes an entry that is there.</summary>
    public void Remove(Onode onode)
    {
        _lastFound = null;
        _firstOfHash.Remove(onode.Name.HashCode, out Onode? first);
        ref Onode? link = ref first;
        while (link != onode)
        {
            link = ref link!.NextOfHash;
        }

        (link, onode.NextOfHash) = (onode.NextOfHash, null);
        if (first is not null)
        {
            _firstOfHash.Add(onode.Name.HashCode, first);
        }
    }
}
