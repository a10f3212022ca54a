using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>The name of a cache entry: the caller's <see cref="ObjectId"/>, or a copy in memory that the entry uses
/// again. An id that the entry held would have to survive garbage collections.</summary>
internal struct OnodeName
{
    private const int UsualCopy = 48; // characters
    private const int LongestCopy = 128;
    private ObjectId? _id;
    private char[] _text;
    private int _length;
    private ulong _snapshot;

    /// <summary>Keeps an id itself, and makes room for later copies now: a young array in an old entry is dear for the
    /// garbage collector.</summary>
    public OnodeName(ObjectId id)
    {
        _text = new char[UsualCopy];
        Hold(id);
    }

    /// <summary>The id's <see cref="ObjectId.Hash"/>.</summary>
    public uint Hash { get; private set; }

    /// <summary>The id's <see cref="ObjectId.GetHashCode"/>.</summary>
    public int HashCode { get; private set; }

    /// <summary>The id, which is made anew if only a copy is kept.</summary>
    public readonly ObjectId ToId() => _id ?? new ObjectId(new string(_text, 0, _length), Hash, _snapshot);

    public readonly bool Is(ObjectId id) =>
        _id?.Equals(id)
        ?? (id.Hash == Hash && id.Snapshot == _snapshot && _text.AsSpan(0, _length).SequenceEqual(id.Name));

    /// <summary>Keeps a copy of an id, unless its name is long.</summary>
    public void Copy(ObjectId id)
    {
        if (id.Name.Length > LongestCopy)
        {
            Hold(id);
            return;
        }

        _text = _text.Length >= id.Name.Length ? _text : new char[id.Name.Length];
        id.Name.CopyTo(_text);
        (_id, _length, _snapshot, Hash, HashCode) = (null, id.Name.Length, id.Snapshot, id.Hash, id.GetHashCode());
    }

    private void Hold(ObjectId id) => (_id, Hash, HashCode) = (id, id.Hash, id.GetHashCode());
}
