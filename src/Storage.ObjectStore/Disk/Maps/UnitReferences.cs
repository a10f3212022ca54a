using System.Runtime.InteropServices;
using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Who refers to units, journal batches and blobs: the last one to let go of a unit frees it. Loop
/// only.</summary>
internal sealed class UnitReferences(SpaceMap space, FreedUnits freed)
{
    private readonly Dictionary<long, CompressionFigures> _figures = [];

    /// <summary>Units that compression saves.</summary>
    public long SavedUnits { get; private set; }

    /// <summary>What is compressed, by pool.</summary>
    public IReadOnlyDictionary<long, CompressionFigures> Compressed => _figures;

    /// <summary>At a mount: goes on from the last checkpoint's figures.</summary>
    public void Resume(IReadOnlyDictionary<long, CompressionFigures> compressed)
    {
        foreach ((long pool, CompressionFigures figures) in compressed)
        {
            _figures.Add(pool, figures);
            SavedUnits += (figures.OriginalBytes - figures.StoredBytes) / StoreLimits.BlockSize;
        }
    }

    public void Retain(in Piece piece)
    {
        if (piece.Kind == PieceKind.Disk)
        {
            space.AddReferences(piece.Unit, 1);
        }
        else if (piece.Kind == PieceKind.Journal)
        {
            piece.Batch!.Retain();
        }
        else if (piece.Kind == PieceKind.Blob)
        {
            RetainBlob(piece.Blob!);
        }
    }

    public void Release(in Piece piece)
    {
        if (piece.Kind == PieceKind.Disk)
        {
            ReleaseUnit(piece.Unit);
        }
        else if (piece.Kind == PieceKind.Journal)
        {
            piece.Batch!.Release();
        }
        else if (piece.Kind == PieceKind.Blob)
        {
            ReleaseBlob(piece.Blob!);
        }
    }

    public void ReleaseUnit(long unit)
    {
        if (space.DropReference(unit))
        {
            freed.Add(unit);
        }
    }

    public void RetainBlob(Blob blob)
    {
        if (space.AddReferences(blob.Unit, blob.Units) > 0)
        {
            Account(blob, 1);
        }
    }

    public void ReleaseBlob(Blob blob)
    {
        bool isLast = false;
        for (int i = 0; i < blob.Units; i++)
        {
            isLast = space.DropReference(blob.Unit + i);
            if (isLast)
            {
                freed.Add(blob.Unit + i);
            }
        }

        if (isLast)
        {
            Account(blob, -1);
        }
    }

    public void Account(Blob blob, int sign)
    {
        SavedUnits += sign * (blob.Blocks - blob.Units);
        Account(_figures, blob, sign);
    }

    /// <summary>Adds a blob to the figures of its pool, or takes it out of them.</summary>
    public static void Account(Dictionary<long, CompressionFigures> pools, Blob blob, int sign)
    {
        ref CompressionFigures figures = ref CollectionsMarshal.GetValueRefOrAddDefault(pools, blob.Pool, out _);
        figures = new CompressionFigures(
            figures.OriginalBytes + ((long)sign * blob.Blocks * StoreLimits.BlockSize),
            figures.StoredBytes + ((long)sign * blob.Units * StoreLimits.BlockSize)
        );
        if (figures.StoredBytes == 0)
        {
            pools.Remove(blob.Pool);
        }
    }
}
