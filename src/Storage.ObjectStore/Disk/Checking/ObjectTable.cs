using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>An object as the database has it, without its name.</summary>
/// <param name="Number">Its block maps are stored under it.</param>
/// <param name="Collection">Where it is.</param>
/// <param name="Hash">Of its name.</param>
/// <param name="Chunks">Block maps below this index may be there.</param>
internal readonly record struct StoredObject(ulong Number, DiskCollection Collection, uint Hash, int Chunks)
    : IComparable<StoredObject>
{
    public int CompareTo(StoredObject other) => Number.CompareTo(other.Number);
}

/// <summary>Finds the object that a block map belongs to. It takes 24 bytes for each object; names stay in the
/// database.</summary>
/// <param name="database">Has the names.</param>
internal sealed class ObjectTable(MetadataDatabase database)
{
    private readonly List<StoredObject> _objects = [];

    /// <summary>All objects; by number, once they are sorted.</summary>
    public IReadOnlyList<StoredObject> All => _objects;

    public void Add(Onode onode) =>
        _objects.Add(new StoredObject(onode.Number, onode.Collection, onode.Id.Hash, onode.PersistedChunks));

    /// <summary>All were added.</summary>
    public void Sort() => _objects.Sort();

    /// <summary>The object with a number; null if there is none.</summary>
    public StoredObject? Find(ulong number) =>
        CollectionsMarshal.AsSpan(_objects).BinarySearch(default(StoredObject) with { Number = number })
            is >= 0
                and int index
            ? _objects[index]
            : null;

    /// <summary>Reads an object's name from the database.</summary>
    /// <exception cref="MalformedDataException">The object is not there any more.</exception>
    public ObjectId IdOf(StoredObject stored)
    {
        var key = new WireWriter();
        MetadataKeys.WriteObject(key, stored.Collection.Id, new ObjectId("", stored.Hash, 0));
        using MetadataIterator at = database.Iterate();
        for (at.Seek(key.WrittenSpan); at.IsValid && MetadataKeys.IsObjectOf(at.Key, stored.Collection.Id); at.Next())
        {
            if (at.Value.Length > sizeof(ulong) && OnodeFormat.ReadNumber(at.Value) == stored.Number)
            {
                return MetadataKeys.ReadObject(at.Key);
            }
        }

        throw new MalformedDataException($"{stored.Collection.Id} has no object number {stored.Number}");
    }

    /// <summary>Collection and name of an object, for a message.</summary>
    public string NameOf(StoredObject stored) => $"{stored.Collection.Id}/{IdOf(stored)}";
}
