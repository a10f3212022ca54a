using System.Runtime.InteropServices;
using System.Text;

namespace Storage.Scsi;

/// <summary>Builds the parameter data of an answer, field after field. Numbers are big-endian.</summary>
internal sealed class ParameterWriter
{
    private readonly List<byte> _bytes = [];

    public Span<byte> Span => CollectionsMarshal.AsSpan(_bytes);

    public ParameterWriter Bytes(params ReadOnlySpan<byte> bytes)
    {
        _bytes.AddRange(bytes);
        return this;
    }

    public ParameterWriter Zeroes(int count) => Bytes(new byte[count]);

    /// <summary>Adds a number of 1 to 8 bytes.</summary>
    public ParameterWriter Number(int width, ulong value)
    {
        for (int shift = (width - 1) * 8; shift >= 0; shift -= 8)
        {
            _bytes.Add((byte)(value >> shift));
        }

        return this;
    }

    public ParameterWriter Number(int width, int value) => Number(width, (ulong)value);

    /// <summary>Adds a field that holds the length of what follows it, and then that content.</summary>
    public ParameterWriter Counted(int width, ReadOnlySpan<byte> content) =>
        Number(width, content.Length).Bytes(content);

    /// <summary>An iSCSI name as SCSI carries it: ended by a zero, and padded to a multiple of four bytes.</summary>
    public static byte[] PaddedName(string name)
    {
        byte[] bytes = new byte[(Encoding.UTF8.GetByteCount(name) + 4) & ~3];
        Encoding.UTF8.GetBytes(name, bytes);
        return bytes;
    }
}
