using Storage.Invariants;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Blocks that are in memory over what the disk has, all objects' together: counted, and used again. Loop
/// only.</summary>
internal sealed class Overlays(UnitReferences references, WriteBack writeBack, MemoryBudget memory)
{
    private const int NewOverlayBytes = 256; // with its share of its chunk's table

    // Some 100 bytes each; as many as small writes wait for a checkpoint under load.
    private readonly Spares<OverlayBlock> _spares = new(kept: 1 << 16);

    /// <summary>Blocks in memory.</summary>
    public long Count { get; private set; }

    /// <summary>Those of them that keep a unit to go back to.</summary>
    public long PlacesKept { get; private set; }

    /// <summary>That of the last one that changed.</summary>
    public long Version { get; private set; }

    /// <summary>One without content.</summary>
    public OverlayBlock Rent()
    {
        if (_spares.Take() is { } spare)
        {
            return spare;
        }

        memory.OnCached(NewOverlayBytes);
        return new OverlayBlock();
    }

    /// <summary>Lets go of one that no map has, and of what it refers to.</summary>
    public void Recycle(OverlayBlock block)
    {
        foreach (ref readonly Piece piece in block.Pieces)
        {
            references.Release(in piece);
        }

        if (block.Home != 0)
        {
            references.ReleaseUnit(block.Home);
            block.Home = 0;
        }

        block.Clear();
        Touch(block);
        _spares.Return(block);
    }

    /// <summary>Lays one over a hole.</summary>
    public void Install(Chunk chunk, int block, OverlayBlock overlay)
    {
        Invariant.Holds(chunk.OverlayAt(block) is null && !chunk.Units.Has(block) && !chunk.IsInBlob(block));
        chunk.SetOverlay(block, overlay);
        chunk.Owner!.OverlayBlocks++;
        Count++;
        PlacesKept += overlay.Home != 0 ? 1 : 0;
        Touch(overlay);
        writeBack.Add(chunk);
    }

    /// <summary>Takes that of a block off; null if it has none.</summary>
    public OverlayBlock? Detach(Chunk chunk, int block)
    {
        if (chunk.OverlayAt(block) is not { } overlay)
        {
            return null;
        }

        chunk.SetOverlay(block, null);
        chunk.Owner!.OverlayBlocks--;
        Count--;
        PlacesKept -= overlay.Home != 0 ? 1 : 0;
        return overlay;
    }

    /// <summary>Takes the unit that an installed one keeps; 0 if it keeps none.</summary>
    public long TakeHome(OverlayBlock overlay)
    {
        long home = overlay.Home;
        PlacesKept -= home != 0 ? 1 : 0;
        overlay.Home = 0;
        return home;
    }

    /// <summary>Its content is another than before.</summary>
    public void Touch(OverlayBlock overlay) => overlay.Version = ++Version;
}
