using System.Buffers.Binary;
using System.Text;

namespace Storage.Nvme;

/// <summary>Writes the fields of a zeroed structure at the byte offsets that the specification gives.</summary>
internal static class StructureFields
{
    public static void Put16(this Span<byte> data, int offset, int value) =>
        BinaryPrimitives.WriteUInt16LittleEndian(data[offset..], (ushort)value);

    public static void Put32(this Span<byte> data, int offset, uint value) =>
        BinaryPrimitives.WriteUInt32LittleEndian(data[offset..], value);

    public static void Put64(this Span<byte> data, int offset, ulong value) =>
        BinaryPrimitives.WriteUInt64LittleEndian(data[offset..], value);

    /// <summary>Writes ASCII text, padded with spaces.</summary>
    public static void PutPadded(this Span<byte> data, int offset, int length, string text) =>
        Encoding.ASCII.GetBytes(text.PadRight(length), data.Slice(offset, length));

    /// <summary>Writes an NQN, which ends with a zero byte in a field of 256.</summary>
    public static void PutName(this Span<byte> data, int offset, string name) =>
        Encoding.UTF8.GetBytes(name, data.Slice(offset, 255));
}
