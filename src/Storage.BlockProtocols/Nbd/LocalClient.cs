using System.Net;

namespace Storage.Nbd;

/// <summary>A client that came through a Unix socket: it has no address, but a process.</summary>
/// <param name="process">Its number.</param>
internal sealed class LocalClient(int process) : EndPoint
{
    /// <summary>As HOST:PORT is written elsewhere.</summary>
    public override string ToString() => $"local:{process}";
}
