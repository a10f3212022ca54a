using System.Net;
using Microsoft.Extensions.Logging;
using Storage.Hosting;

namespace Storage.Daemons.Gateways;

/// <summary>Takes one port for iSCSI or NVMe/TCP. Another program may have that port, such as a target that ran on the
/// machine before, and that must not keep the gateway from its other work.</summary>
/// <param name="context">The gateway's process.</param>
/// <param name="service">What is served there, for messages.</param>
/// <param name="socket">The addresses.</param>
/// <param name="listen">Starts to listen, or throws an <see cref="IOException"/>.</param>
internal sealed class PortalListener(
    DaemonContext context,
    string service,
    PortalSocket socket,
    Action<IPEndPoint> listen
)
{
    private bool _isListening;

    /// <summary>IP:PORT for hosts; empty while it does not listen.</summary>
    public string Announced => _isListening ? socket.Announced.ToString() : "";

    /// <summary>Why the last try has failed; null if it has not.</summary>
    public string? Problem { get; private set; }

    /// <summary>Tries to listen, unless it does already.</summary>
    public void TryListen()
    {
        if (_isListening)
        {
            return;
        }

        try
        {
            listen(socket.Listen);
            (_isListening, Problem) = (true, null);
            context.Log.LogInformation("{Daemon} serves {Service} on {Address}", context.Name, service, socket.Listen);
        }
        catch (IOException e)
        {
            string problem = $"cannot serve {service}: {e.Message}";
            if (problem != Problem)
            {
                context.Warn($"{problem}. The gateway keeps trying, and serves everything else meanwhile");
            }

            Problem = problem;
        }
    }
}
