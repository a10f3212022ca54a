using Storage.Block;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// What a stream of changes builds on: a snapshot of the volume, or zeroes if the stream has all data. The cost of
/// comparing the volume with it follows what has changed since.
/// </summary>
/// <param name="volume">The volume, with a command's lock.</param>
/// <param name="snapshot">Its snapshot, open; null for zeroes.</param>
internal sealed class DiffBase(Volume volume, Volume? snapshot)
{
    private readonly byte[] _expected = new byte[VolumePieces.LongestTransfer];

    /// <summary>Bytes of the snapshot; 0 without one.</summary>
    public long Size => snapshot?.Size ?? 0;

    /// <summary>Whether the volume has the same bytes. Those that it has beyond the snapshot's end must be
    /// zeroes.</summary>
    public async ValueTask<bool> IsUnchangedAsync(CancellationToken cancellation)
    {
        if (volume.Size < Size)
        {
            return false;
        }

        try
        {
            await ForEachDifferenceAsync(0, (_, _) => throw new DifferenceFoundException(), cancellation);
            return true;
        }
        catch (DifferenceFoundException)
        {
            return false;
        }
    }

    /// <summary>Undoes what was written from an offset on. The volume is at least as large as the snapshot.</summary>
    public async ValueTask RestoreAsync(long start, VolumeWrites writes, CancellationToken cancellation)
    {
        await ForEachDifferenceAsync(
            start,
            (offset, bytes) => VolumePieces.AddCopyAsync(writes, offset, bytes),
            cancellation
        );
        await writes.EndAsync();
        writes.ThrowIfFailed();
    }

    // The list of changes also names ranges that were rolled back, or written with what they had: the bytes decide.
    private ValueTask ForEachDifferenceAsync(
        long start,
        Func<long, ReadOnlyMemory<byte>, Task> take,
        CancellationToken cancellation
    ) =>
        VolumePieces.ForEachPieceAsync(
            volume,
            snapshot?.Info.Snapshot,
            start,
            async (offset, piece) =>
            {
                Memory<byte> expected = _expected.AsMemory(0, piece.Length);
                int stored = (int)Math.Clamp(Size - offset, 0, piece.Length);
                expected.Span[stored..].Clear();
                if (stored > 0)
                {
                    ResultCode result = await snapshot!.ReadAsync(offset, expected[..stored], cancellation);
                    ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"read {snapshot.Info.Name} at {offset}");
                }

                if (
                    !expected.Span.StartsWith(piece.Data.Memory.Span)
                    || expected.Span[piece.Data.Length..].ContainsAnyExcept((byte)0)
                )
                {
                    await take(offset, expected);
                }
            },
            null,
            cancellation
        );

    // Ends the walk at the first difference.
    private sealed class DifferenceFoundException : Exception;
}
