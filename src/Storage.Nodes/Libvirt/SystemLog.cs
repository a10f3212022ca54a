using System.Net.Sockets;
using System.Text;

namespace Storage.Nodes.Libvirt;

/// <summary>The machine's own log. libvirt shows a hook's output only if the hook fails, and not while it waits.
/// </summary>
public static class SystemLog
{
    /// <summary>Writes a line under the name <c>storage-libvirt</c>, if the machine has a log that takes it at once.
    /// </summary>
    public static void Write(string text)
    {
        const string DaemonNotice = "<29>";
        using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified)
        {
            Blocking = false,
        };
        try
        {
            socket.SendTo(
                Encoding.UTF8.GetBytes($"{DaemonNotice}storage-libvirt: {text}"),
                new UnixDomainSocketEndPoint("/dev/log")
            );
        }
        catch (SocketException)
        {
            // A guest must start without a log too.
        }
    }
}
