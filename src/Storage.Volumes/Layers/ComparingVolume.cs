using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Adds compare-and-write to a volume. All of a gateway's changes to the volume pass this layer, so it can keep them
/// out of a range between the read and the write. The caller holds the volume's lock, which keeps other gateways out.
/// While nothing is compared, requests go straight on.
/// </summary>
/// <param name="below">The volume. Its flush waits for every change that has begun.</param>
public sealed class ComparingVolume(LimitedVolume below) : VolumeLayer(below)
{
    // Comparisons, and the changes that wait behind them, in the order in which they came.
    private readonly List<Claim> _claims = [];

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    ) => Below.ReadAsync(offset, length, into, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    ) =>
        IsClaimed(offset, data.Length)
            ? WriteLaterAsync(offset, data, cancellation)
            : Below.WriteAsync(offset, data, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) =>
        IsClaimed(offset, length)
            ? ZeroLaterAsync(offset, length, keepAllocated, cancellation)
            : Below.ZeroAsync(offset, length, keepAllocated, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    ) =>
        IsClaimed(offset, length)
            ? DiscardLaterAsync(offset, length, cancellation)
            : Below.DiscardAsync(offset, length, cancellation);

    /// <summary>Writes a range if it holds what is expected. No other change comes in between.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="expected">What the range has to hold. The caller keeps it until the task completes.</param>
    /// <param name="data">What to write, of the same length. The caller keeps it until the task completes.</param>
    /// <param name="cancellation">Is passed to the write.</param>
    /// <returns>The outcome. With <see cref="ResultCode.GuardFailed"/> nothing was written, and the second value is the
    /// place in <paramref name="expected"/> of the first byte that differs.</returns>
    public async ValueTask<(ResultCode Result, int Difference)> CompareAndWriteAsync(
        long offset,
        BufferSegment expected,
        BufferSegment data,
        CancellationToken cancellation = default
    )
    {
        Claim claim = await ClaimAsync(offset, expected.Length);
        var read = new VolumeRead();
        try
        {
            await below.WhenWritesHaveBegunAsync();
            ResultCode result = await Below.FlushAsync();
            result = result == ResultCode.Ok ? await Below.ReadAsync(offset, expected.Length, read, default) : result;
            return result != ResultCode.Ok ? (result, 0)
                : FindDifference(read, expected.Span) is { } difference ? (ResultCode.GuardFailed, difference)
                : (await Below.WriteAsync(offset, data, cancellation), 0);
        }
        finally
        {
            read.Clear();
            Release(claim);
        }
    }

    private static int? FindDifference(VolumeRead read, ReadOnlySpan<byte> expected)
    {
        int at = 0;
        foreach (VolumePiece piece in read.Pieces)
        {
            ReadOnlySpan<byte> part = expected.Slice(at, piece.Length);
            int same = piece.Data.Span.CommonPrefixLength(part);
            if (same < piece.Data.Length)
            {
                return at + same;
            }

            if (part[same..].IndexOfAnyExcept((byte)0) is >= 0 and int inHole)
            {
                return at + same + inHole;
            }

            at += piece.Length;
        }

        return null;
    }

    private bool IsClaimed(long offset, long length)
    {
        foreach (Claim claim in _claims)
        {
            if (claim.Overlaps(offset, length))
            {
                return true;
            }
        }

        return false;
    }

    private async ValueTask<ResultCode> WriteLaterAsync(long offset, BufferSegment data, CancellationToken cancellation)
    {
        data.Buffer?.Retain();
        try
        {
            return await ChangeInTurnAsync(offset, data.Length, () => Below.WriteAsync(offset, data, cancellation));
        }
        finally
        {
            data.Buffer?.Release();
        }
    }

    // This and the next are methods of their own, so that a request that need not wait allocates no closure.
    private ValueTask<ResultCode> ZeroLaterAsync(
        long offset,
        long length,
        bool keepAllocated,
        CancellationToken cancellation
    ) => ChangeInTurnAsync(offset, length, () => Below.ZeroAsync(offset, length, keepAllocated, cancellation));

    private ValueTask<ResultCode> DiscardLaterAsync(long offset, long length, CancellationToken cancellation) =>
        ChangeInTurnAsync(offset, length, () => Below.DiscardAsync(offset, length, cancellation));

    // The claim ends once the change has begun: a later comparison waits for it by its flush.
    private async ValueTask<ResultCode> ChangeInTurnAsync(long offset, long length, Func<ValueTask<ResultCode>> begin)
    {
        Claim claim = await ClaimAsync(offset, length);
        Task<ResultCode> change;
        try
        {
            change = begin().AsTask();
        }
        finally
        {
            Release(claim);
        }

        return await change;
    }

    private async ValueTask<Claim> ClaimAsync(long offset, long length)
    {
        Task[] earlier = [.. _claims.Where(other => other.Overlaps(offset, length)).Select(other => other.Ended.Task)];
        var claim = new Claim(offset, length);
        _claims.Add(claim);
        foreach (Task ended in earlier)
        {
            await ended;
        }

        return claim;
    }

    private void Release(Claim claim)
    {
        _claims.Remove(claim);
        claim.Ended.SetResult();
    }

    private sealed class Claim(long start, long bytes)
    {
        public TaskCompletionSource Ended { get; } = new();

        public bool Overlaps(long offset, long length) => offset - start < bytes && start - offset < length;
    }
}
