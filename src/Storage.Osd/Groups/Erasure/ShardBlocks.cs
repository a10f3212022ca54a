using Storage.Cluster;
using Storage.Coding;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Carries checksums through coding. A result's checksums are computed as soon as it is there, and only then are its
/// inputs held against theirs. So a bit that has flipped in this OSD's memory, at any time before, does not get a valid
/// checksum: the daemon ends instead, and another member leads the PG.
/// </summary>
internal static class ShardBlocks
{
    private const string Changed =
        "data has changed in memory since its checksum was computed: check this machine's RAM";

    /// <summary>Copies bytes; the copy has the checksums of its whole blocks.</summary>
    public static void Copy(BufferSegment from, BufferSegment to)
    {
        to.FillAndSum(from.Span);
        Invariant.Holds(to.Checksum() == from.Checksum(), Changed);
    }

    public static void Verify(BufferSegment input) =>
        Invariant.Holds(Crc32C.Compute(input.Span) == input.Checksum(), Changed);

    public static nint AddressOf(BufferSegment bytes) => bytes.Buffer!.Address + bytes.Offset;

    /// <summary>Memory with one reference.</summary>
    public static BufferSegment Rent(int bytes) => BufferPool.Shared.Rent(bytes).Slice(0, bytes);

    /// <summary>Some bytes followed by zeroes, with a reference of their own.</summary>
    public static BufferSegment Pad(BufferSegment bytes, int length)
    {
        if (bytes.Length == length)
        {
            bytes.Buffer?.Retain();
            return bytes;
        }

        BufferSegment padded = Rent(length);
        padded.Span[bytes.Length..].Clear();
        Copy(bytes, padded.Slice(0, bytes.Length));
        return padded;
    }

    /// <summary>Some of the rows that a segment holds.</summary>
    public static BufferSegment Slice(BufferSegment data, RowRange held, RowRange wanted) =>
        data.Slice((wanted.First - held.First) * StripeLayout.BlockBytes, wanted.Bytes);
}
