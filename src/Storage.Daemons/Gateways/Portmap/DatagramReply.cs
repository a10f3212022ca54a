using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace Storage.Daemons.Gateways;

/// <summary>Answers a datagram from the address to which it was sent. A socket that listens at all addresses would
/// answer from the machine's first one, and a client that has asked a shared address drops that. .NET cannot name the
/// source.</summary>
internal static unsafe partial class DatagramReply
{
    private const int DontWait = 0x40;
    private const int LevelIPv4 = 0;
    private const int LevelIPv6 = 41;
    private const int PacketInfoIPv4 = 8;
    private const int PacketInfoIPv6 = 50;

    /// <summary>Sends a reply. It is dropped like any datagram if the socket's buffer is full, or if
    /// <paramref name="from"/> is a broadcast address.</summary>
    public static void Send(Socket socket, ReadOnlySpan<byte> reply, IPAddress from, EndPoint to)
    {
        bool isIPv6 = socket.AddressFamily == AddressFamily.InterNetworkV6;
        var source = new Control
        {
            Length = (nuint)(sizeof(nuint) + (2 * sizeof(int)) + (isIPv6 ? 20 : 12)),
            Level = isIPv6 ? LevelIPv6 : LevelIPv4,
            Type = isIPv6 ? PacketInfoIPv6 : PacketInfoIPv4,
        };

        // in6_pktinfo begins with the address, and in_pktinfo with an interface's number.
        (isIPv6 ? from.MapToIPv6() : from)
            .GetAddressBytes()
            .CopyTo(new Span<byte>(source.Data + (isIPv6 ? 0 : sizeof(int)), 16));
        SocketAddress peer = to.Serialize();
        fixed (
            byte* name = peer.Buffer.Span,
                bytes = reply
        )
        {
            var part = new Part { Bytes = bytes, Length = (nuint)reply.Length };
            var message = new Message
            {
                Name = name,
                NameLength = (uint)peer.Size,
                Parts = &part,
                PartCount = 1,
                Control = &source,
                ControlLength = source.Length,
            };
            _ = SendMessage(socket.SafeHandle, &message, DontWait);
        }
    }

    [LibraryImport("libc", EntryPoint = "sendmsg")]
    private static partial nint SendMessage(SafeHandle socket, Message* message, int flags);

    // iovec
    private struct Part
    {
        public byte* Bytes;
        public nuint Length;
    }

    // cmsghdr, with room for its data
    private struct Control
    {
        public nuint Length;
        public int Level;
        public int Type;
        public fixed byte Data[24];
    }

    // msghdr, whose last field, the flags, stays 0
    [StructLayout(LayoutKind.Sequential, Size = 56)]
    private struct Message
    {
        public byte* Name;
        public uint NameLength;
        public Part* Parts;
        public nuint PartCount;
        public Control* Control;
        public nuint ControlLength;
    }
}
