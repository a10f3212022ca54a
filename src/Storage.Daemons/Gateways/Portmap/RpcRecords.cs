using System.Buffers.Binary;
using Storage.Nfs;

namespace Storage.Daemons.Gateways;

/// <summary>Reads and writes the short records of a portmapper on a stream (RFC 5531, section 11).</summary>
internal static class RpcRecords
{
    private const uint LastFragment = 0x8000_0000;

    /// <exception cref="IOException">The stream has ended, or the record is longer than
    /// <see cref="Portmapper.LongestCall"/>.</exception>
    public static async Task<byte[]> ReadAsync(Stream stream, CancellationToken cancellation)
    {
        byte[] mark = new byte[sizeof(uint)];
        byte[] record = [];
        for (bool isLast = false; !isLast; )
        {
            await stream.ReadExactlyAsync(mark, cancellation);
            uint word = BinaryPrimitives.ReadUInt32BigEndian(mark);
            (isLast, int length) = (word >= LastFragment, (int)(word & ~LastFragment));
            if (length > Portmapper.LongestCall - record.Length || (length == 0 && !isLast))
            {
                throw new IOException($"a fragment is empty, or its record has over {Portmapper.LongestCall} bytes");
            }

            Array.Resize(ref record, record.Length + length);
            await stream.ReadExactlyAsync(record.AsMemory(^length), cancellation);
        }

        return record;
    }

    public static async Task WriteAsync(Stream stream, byte[] record, CancellationToken cancellation)
    {
        byte[] marked = [0, 0, 0, 0, .. record];
        BinaryPrimitives.WriteUInt32BigEndian(marked, LastFragment | (uint)record.Length);
        await stream.WriteAsync(marked, cancellation);
    }
}
