using System.Buffers.Binary;
using System.Text;
using static Storage.Nbd.NbdProtocol;

namespace Storage.Nbd;

/// <summary>The client's side of a handshake without TLS. Linux's NBD driver leaves this to a program, and takes the
/// socket over afterwards.</summary>
public static class NbdClientHandshake
{
    /// <summary>Chooses an export. Blocks, so it must not run on the server's loop.</summary>
    /// <param name="stream">A new connection to a server of this program.</param>
    /// <param name="export">The export's name.</param>
    /// <param name="isReadOnly">Adds the flag for read-only exports, whatever the server says.</param>
    /// <returns>The export's size in bytes, and its transmission flags.</returns>
    /// <exception cref="IOException">The server has refused the export.</exception>
    public static (long Size, ushort Flags) Run(Stream stream, string export, bool isReadOnly)
    {
        stream.ReadExactly(stackalloc byte[18]); // the greeting
        byte[] name = Encoding.UTF8.GetBytes(export);
        Span<byte> request = new byte[4 + OptionHeaderLength + name.Length];
        BinaryPrimitives.WriteUInt32BigEndian(request, (uint)(HandshakeFlags.FixedNewstyle | HandshakeFlags.NoZeroes));
        BinaryPrimitives.WriteUInt64BigEndian(request[4..], OptionMagic);
        BinaryPrimitives.WriteUInt32BigEndian(request[12..], (uint)NbdOption.ExportName);
        BinaryPrimitives.WriteInt32BigEndian(request[16..], name.Length);
        name.CopyTo(request[20..]);
        stream.Write(request);

        Span<byte> answer = stackalloc byte[10];
        stream.ReadExactly(answer);
        var flags = (TransmissionFlags)BinaryPrimitives.ReadUInt16BigEndian(answer[8..]);
        return (
            BinaryPrimitives.ReadInt64BigEndian(answer),
            (ushort)(flags | (isReadOnly ? TransmissionFlags.ReadOnly : 0))
        );
    }
}
