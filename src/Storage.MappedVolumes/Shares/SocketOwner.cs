using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using Microsoft.Win32.SafeHandles;

namespace Storage.MappedVolumes.Shares;

/// <summary>Asks the kernel which user has made a TCP socket of IPv4 in this network namespace. The sockets of the
/// kernel's own NFS client are root's.</summary>
internal static class SocketOwner
{
    private const byte Established = 1,
        Listening = 10;

    /// <summary>The user at one end of a connection; null if that end is not open. The kernel shows a socket that its
    /// program has closed as root's, while its last bytes can still be read.</summary>
    public static uint? OfConnection(IPEndPoint own, IPEndPoint other) => Find(own, other, Established);

    /// <summary>The user who listens at an address; null if nobody does.</summary>
    public static uint? OfListener(IPEndPoint own) => Find(own, new IPEndPoint(IPAddress.Any, 0), Listening);

    /// <summary>Asks by sock_diag(7); null if the kernel has no such socket, or lacks the module tcp_diag.</summary>
    internal static (byte State, uint User)? Ask(IPEndPoint own, IPEndPoint other)
    {
        const byte ByFamily = 20,
            IsRequest = 1,
            Inet = 2,
            Tcp = 6;
        const int Header = 16,
            Id = Header + 8,
            UserAt = Header + 64;

        // A struct nlmsghdr, and a struct inet_diag_req_v2 for all states and without a cookie.
        Span<byte> request = new byte[Id + 48];
        BinaryPrimitives.WriteInt32LittleEndian(request, request.Length);
        (request[4], request[6], request[Header], request[Header + 1]) = (ByFamily, IsRequest, Inet, Tcp);
        request[(Header + 4)..Id].Fill(byte.MaxValue);
        BinaryPrimitives.WriteUInt16BigEndian(request[Id..], (ushort)own.Port);
        BinaryPrimitives.WriteUInt16BigEndian(request[(Id + 2)..], (ushort)other.Port);
        own.Address.GetAddressBytes().CopyTo(request[(Id + 4)..]);
        other.Address.GetAddressBytes().CopyTo(request[(Id + 20)..]);
        request[(Id + 40)..].Fill(byte.MaxValue);
        try
        {
            // The kernel has answered when the write returns.
            using SafeFileHandle netlink = SystemCalls.OpenSocketDiagnostics();
            SystemCalls.WriteOnce(netlink, request, "cannot ask for a socket");
            byte[] reply = SystemCalls.ReadOnce(netlink, "cannot ask for a socket");
            return reply.Length >= UserAt + sizeof(uint) && reply[4] == ByFamily
                ? (reply[Header + 1], BinaryPrimitives.ReadUInt32LittleEndian(reply.AsSpan(UserAt)))
                : null;
        }
        catch (IOException)
        {
            return null; // a container may forbid netlink, and the table says the same
        }
    }

    /// <summary>Searches the table of all sockets, which takes long on a busy machine.</summary>
    internal static (byte State, uint User)? Search(IPEndPoint own, IPEndPoint other)
    {
        (string local, string remote) = (InTable(own), InTable(other));
        foreach (string line in (KernelFiles.TryRead("/proc/self/net/tcp") ?? "").Split('\n'))
        {
            if (
                line.Split(' ', StringSplitOptions.RemoveEmptyEntries)
                    is [_, var from, var to, var state, _, _, _, var user, ..]
                && (from, to) == (local, remote)
            )
            {
                return (Convert.ToByte(state, 16), uint.Parse(user, CultureInfo.InvariantCulture));
            }
        }

        return null;
    }

    private static uint? Find(IPEndPoint own, IPEndPoint other, byte state) =>
        (Ask(own, other) ?? Search(own, other)) is { } found && found.State == state ? found.User : null;

    private static string InTable(IPEndPoint end) =>
        $"{BitConverter.ToUInt32(end.Address.GetAddressBytes()):X8}:{end.Port:X4}";
}
