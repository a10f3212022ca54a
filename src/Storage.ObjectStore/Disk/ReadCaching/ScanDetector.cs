using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Recognises reads that belong to a scan, which must make nothing hot. It goes by offsets in objects, so a
/// scan of scattered blocks is recognised too. Loop only.</summary>
internal sealed class ScanDetector
{
    private readonly ulong[] _ends = new ulong[1024]; // where the latest reads have ended

    /// <summary>Notes a read, and says whether it is long, continues another one, or begins a long object.</summary>
    public bool IsScan(ObjectId id, long offset, int length, long objectSize)
    {
        ulong start = KeyOf(id, offset);
        ulong end = KeyOf(id, offset + length);
        ref ulong previous = ref _ends[start % (uint)_ends.Length];
        bool continues = previous == start;
        previous = continues ? 0 : previous;
        _ends[end % (uint)_ends.Length] = end;
        return continues || length > CacheLine.Bytes || (offset == 0 && objectSize > CacheLine.Bytes);
    }

    private static ulong KeyOf(ObjectId id, long offset) => CacheLine.Hash(((ulong)id.Hash << 32) ^ (ulong)offset);
}
