using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.MappedVolumes.Host;

/// <summary>Requests to the kernel over generic netlink. Numbers have the machine's byte order.</summary>
internal static class GenericNetlink
{
    private const int HeaderLength = 16; // struct nlmsghdr
    private const int FamilyHeaderLength = 4; // struct genlmsghdr
    private const ushort Acknowledgement = 2; // NLMSG_ERROR
    private const ushort RequestWithAcknowledgement = 1 | 4; // NLM_F_REQUEST | NLM_F_ACK
    private const ushort Controller = 0x10; // GENL_ID_CTRL
    private const byte GetFamily = 3; // CTRL_CMD_GETFAMILY
    private const ushort FamilyId = 1; // CTRL_ATTR_FAMILY_ID
    private const ushort FamilyName = 2; // CTRL_ATTR_FAMILY_NAME

    /// <summary>Sends a request and waits for its outcome.</summary>
    /// <param name="family">The family's name.</param>
    /// <param name="command">The family's number of the command.</param>
    /// <param name="what">What the request is for, to begin an error's message.</param>
    /// <param name="attributes">The request's attributes.</param>
    /// <returns>The attributes of the reply, by their types.</returns>
    /// <exception cref="IoException">The kernel refuses.</exception>
    public static Dictionary<ushort, byte[]> Call(string family, byte command, string what, params byte[][] attributes)
    {
        using SafeFileHandle socket = SystemCalls.OpenGenericNetlink();
        byte[] id = Call(socket, Controller, GetFamily, what, [Text(FamilyName, family)])[FamilyId];
        return Call(socket, BitConverter.ToUInt16(id), command, what, attributes);
    }

    public static byte[] UInt32(ushort type, int value) => Attribute(type, BitConverter.GetBytes(value));

    public static byte[] UInt64(ushort type, long value) => Attribute(type, BitConverter.GetBytes(value));

    public static byte[] Text(ushort type, string value) => Attribute(type, Encoding.UTF8.GetBytes(value + '\0'));

    public static byte[] Nested(ushort type, byte[] attribute) => Attribute((ushort)(type | 0x8000), attribute);

    private static byte[] Attribute(ushort type, byte[] value) =>
        [
            .. BitConverter.GetBytes((ushort)(4 + value.Length)),
            .. BitConverter.GetBytes(type),
            .. value,
            .. new byte[Padded(value.Length) - value.Length],
        ];

    private static int Padded(int length) => (length + 3) & ~3;

    private static Dictionary<ushort, byte[]> Call(
        SafeFileHandle socket,
        ushort family,
        byte command,
        string what,
        byte[][] attributes
    )
    {
        byte[] request = [.. new byte[HeaderLength], command, 1, 0, 0, .. attributes.SelectMany(bytes => bytes)];
        MemoryMarshal.Write(request, request.Length);
        MemoryMarshal.Write(request.AsSpan(4), family);
        MemoryMarshal.Write(request.AsSpan(6), RequestWithAcknowledgement);
        SystemCalls.WriteOnce(socket, request, what);

        // The reply, if the command has one, and the acknowledgement come as a datagram each.
        Dictionary<ushort, byte[]> reply = [];
        while (true)
        {
            byte[] message = SystemCalls.ReadOnce(socket, what);
            if (BitConverter.ToUInt16(message, 4) == Acknowledgement)
            {
                int result = BitConverter.ToInt32(message, HeaderLength);
                return result == 0 ? reply : throw new IoException(-result, what);
            }

            for (int at = HeaderLength + FamilyHeaderLength; at < message.Length; )
            {
                int length = BitConverter.ToUInt16(message, at);
                reply[BitConverter.ToUInt16(message, at + 2)] = message[(at + 4)..(at + length)];
                at += Padded(length);
            }
        }
    }
}
