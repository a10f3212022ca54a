using System.Globalization;
using System.Net.Sockets;

namespace Storage.Nodes.Processes;

/// <summary>Where a daemon that was just started says that it is ready, in the way that it would tell systemd
/// (sd_notify).</summary>
internal sealed class ReadySocket : IDisposable
{
    /// <summary>The environment variable that names the socket to the daemon.</summary>
    public const string Variable = "NOTIFY_SOCKET";

    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
    private readonly byte[] _message = new byte[256];

    public ReadySocket()
    {
        string name = string.Create(CultureInfo.InvariantCulture, $"storage/ready/{Guid.NewGuid():n}");
        Name = "@" + name;
        _socket.Bind(new UnixDomainSocketEndPoint("\0" + name)); // no file: gone with this process
    }

    /// <summary>What <see cref="Variable"/> is to hold.</summary>
    public string Name { get; }

    /// <summary>Whether the daemon has said so; asks at once.</summary>
    public bool TryTake()
    {
        while (_socket.Poll(0, SelectMode.SelectRead))
        {
            if (_message.AsSpan(0, _socket.Receive(_message)).IndexOf("READY=1"u8) >= 0)
            {
                return true;
            }
        }

        return false;
    }

    public void Dispose() => _socket.Dispose();
}
