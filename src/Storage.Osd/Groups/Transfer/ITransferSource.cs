using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>One object as the receiver of a transfer will store it: a whole copy, or that receiver's shard. All sizes
/// and offsets are those on the receiver's disk.</summary>
internal interface ITransferSource
{
    ObjectId Object { get; }

    long Size { get; }

    /// <summary>Whether a read that fails proves this OSD's own copy damaged.</summary>
    bool ReadsOwnDisk { get; }

    /// <summary>Fetches the metadata that tells where the object, or another version of it, has data.</summary>
    void Fetch(ObjectId version, FetchWait wait);

    IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes();

    /// <summary>The ranges that are no holes.</summary>
    List<DataExtent> ListData();

    /// <summary>The blocks that the object shares with another of its versions.</summary>
    /// <param name="other">A clone, or the live object.</param>
    /// <param name="within">Where to look: parts of <see cref="ListData"/> that begin with a block.</param>
    List<DataExtent> ListShared(ObjectId other, List<DataExtent> within);

    /// <summary>The bytes that a client's write has touched in what the receiver stores.</summary>
    TouchedRange Translate(TouchedRange written);

    /// <summary>Begins a read, which may end within this call.</summary>
    void Read(IReadOwner owner, int index, DataExtent extent, bool isUrgent);
}
