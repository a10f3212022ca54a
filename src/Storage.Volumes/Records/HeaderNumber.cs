using System.Buffers.Binary;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>An attribute or omap value that is one number, u64; 0 is kept as none.</summary>
internal static class HeaderNumber
{
    public static byte[] Encode(ulong number)
    {
        var value = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(value, number);
        return number == 0 ? [] : value;
    }

    /// <exception cref="MalformedDataException">It is too short.</exception>
    public static ulong Decode(ReadOnlySpan<byte> value) => value.IsEmpty ? 0 : new WireReader(value).ReadUInt64();
}
