using System.Numerics;
using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>Map of 64 blocks of an object: where each is on the disk with its checksum, or what lies over it in
/// memory.</summary>
internal sealed class Chunk(Onode owner, int index)
{
    public const int Blocks = 64;
    private UnitMap _units;
    private PerBlock _checksums;

    // Writes that are spread over a large disk leave one overlay in a chunk; a table for it would double the chunk.
    private OverlayBlock? _onlyOverlay;
    private OverlayBlock?[]? _overlays; // once it had two at a time

    /// <summary>The object it belongs to; null once it was dropped.</summary>
    public Onode? Owner { get; set; } = owner;

    public int Index { get; private set; } = index;

    /// <summary>Unit of each block; 0 for a hole or a block that is in the overlay or compressed.</summary>
    public ref UnitMap Units => ref _units;

    public Span<uint> Checksums => _checksums;

    /// <summary>A bit for each block that is in the overlay.</summary>
    public ulong OverlayMask { get; private set; }

    /// <summary>The compressed data that blocks are read from; null if there is none.</summary>
    public List<ChunkBlob>? Blobs { get; set; }

    /// <summary>A bit for each block that lies in one of <see cref="Blobs"/>.</summary>
    public ulong BlobMask { get; set; }

    /// <summary>What lies over a block in memory; null for nothing.</summary>
    public OverlayBlock? OverlayAt(int block) =>
        (OverlayMask >> block & 1) == 0 ? null : _onlyOverlay ?? _overlays![block];

    /// <summary>Lays an overlay over a block, or takes it off with null.</summary>
    public void SetOverlay(int block, OverlayBlock? overlay)
    {
        ulong others = OverlayMask & ~(1UL << block);
        OverlayMask = overlay is null ? others : others | (1UL << block);
        if (_overlays is null && others == 0)
        {
            _onlyOverlay = overlay;
            return;
        }

        if (_overlays is null)
        {
            _overlays = new OverlayBlock?[Blocks];
            (_overlays[BitOperations.TrailingZeroCount(others)], _onlyOverlay) = (_onlyOverlay, null);
        }

        _overlays[block] = overlay;
    }

    public bool IsInBlob(int block) => (BlobMask >> block & 1) != 0;

    /// <summary>Which of <see cref="Blobs"/> a block lies in that lies in one.</summary>
    public int FindBlob(int block)
    {
        for (int i = 0; i < Blobs!.Count; i++)
        {
            if ((Blobs[i].Mask >> block & 1) != 0)
            {
                return i;
            }
        }

        Invariant.Fail($"block {block} lies in none of {Blobs.Count} blobs");
        return -1;
    }

    public bool RefersTo(Blob blob)
    {
        foreach (ChunkBlob slot in Blobs ?? [])
        {
            if (ReferenceEquals(slot.Blob, blob))
            {
                return true;
            }
        }

        return false;
    }

    public int OverlayCount => BitOperations.PopCount(OverlayMask);

    public bool InOverlayList { get; set; }

    public bool Dirty { get; set; }

    /// <summary>Makes a dropped chunk an empty one of another object.</summary>
    public Chunk Reuse(Onode newOwner, int newIndex)
    {
        Invariant.Holds(Owner is null && OverlayMask == 0 && !InOverlayList && !Dirty);
        (Owner, Index, Blobs, BlobMask) = (newOwner, newIndex, null, 0);
        _units.Clear(0, Blocks);
        return this;
    }

    [System.Runtime.CompilerServices.InlineArray(Blocks)]
    private struct PerBlock
    {
        private uint _first;
    }
}
