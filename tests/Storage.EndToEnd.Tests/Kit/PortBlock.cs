using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>Keeps the clusters of tests apart: who holds the last of a hundred ports has them all.</summary>
internal static class PortBlock
{
    private const int Length = 100;

    /// <summary>Claims a block among the 1000 ports from <c>PORT_BASE</c>, which are a soak's own. Without that
    /// variable the block lies above the ports of the released data, and below those of outgoing connections.</summary>
    /// <returns>A UDP socket on the last port, which leaves TCP to the cluster. The claim ends with it.</returns>
    /// <exception cref="SocketException">All blocks are claimed.</exception>
    public static UdpClient Claim()
    {
        (int first, int blocks) = Environment.GetEnvironmentVariable("PORT_BASE") is { Length: > 0 } given
            ? (int.Parse(given, CultureInfo.InvariantCulture), 10)
            : (12000, 200);
        for (int tried = 0; ; tried++)
        {
            int block = (Environment.ProcessId + tried) % blocks;
            var claim = new UdpClient(AddressFamily.InterNetwork);
            try
            {
                claim.Client.Bind(new IPEndPoint(IPAddress.Loopback, first + (block * Length) + Length - 1));
                return claim;
            }
            catch (SocketException) when (tried < blocks)
            {
                claim.Dispose();
            }
        }
    }

    /// <summary>The first port of a claimed block.</summary>
    public static int FirstOf(UdpClient claim) => ((IPEndPoint)claim.Client.LocalEndPoint!).Port + 1 - Length;
}
