using System.Buffers.Binary;
using Storage.Block;
using Storage.Coding;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// A checksum that compares two volumes at a cost that does not grow with them: the CRC-32C of the size (i64), of the
/// first 32 MiB, and of 64 ranges of up to 64 KiB that are spread evenly over the rest. Streams carry it, so its
/// definition cannot change.
/// </summary>
internal static class VolumeSample
{
    private const long HeadBytes = 32 << 20;
    private const int Windows = 64;
    private const int WindowBytes = 64 << 10;
    private const int ReadsUnderWay = 8;

    /// <summary>Whether the sample covers every byte of a volume of this size.</summary>
    public static bool CoversAll(long size) => size <= HeadBytes;

    /// <summary>Reads the sample of a command's volume, which is <see cref="Volume.IsBulk"/> from then on.</summary>
    public static async ValueTask<uint> ComputeAsync(Volume volume, CancellationToken cancellation)
    {
        volume.IsBulk = true;
        var size = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(size, volume.Size);
        uint checksum = Crc32C.Compute(size, 0);
        var buffers = new byte[ReadsUnderWay][];
        foreach ((long Offset, int Length)[] ranges in Ranges(volume.Size).Chunk(ReadsUnderWay))
        {
            ResultCode[] results = await Task.WhenAll(
                ranges.Select(
                    (range, i) =>
                        volume
                            .ReadAsync(
                                range.Offset,
                                (buffers[i] ??= new byte[VolumePieces.LongestTransfer]).AsMemory(0, range.Length),
                                cancellation
                            )
                            .AsTask()
                )
            );
            for (int i = 0; i < ranges.Length; i++)
            {
                ObjectCalls.ThrowUnless(results[i] == ResultCode.Ok, results[i], $"read volume {volume.Info.Name}");
                checksum = Crc32C.Compute(buffers[i].AsSpan(0, ranges[i].Length), checksum);
            }
        }

        return checksum;
    }

    private static IEnumerable<(long Offset, int Length)> Ranges(long size)
    {
        long head = Math.Min(size, HeadBytes);
        for (long at = 0; at < head; at += VolumePieces.LongestTransfer)
        {
            yield return (at, (int)Math.Min(VolumePieces.LongestTransfer, head - at));
        }

        long step = (size - head) / Windows;
        for (int i = 0; i < Windows && step > 0; i++)
        {
            yield return (head + (i * step), (int)Math.Min(WindowBytes, step));
        }
    }
}
