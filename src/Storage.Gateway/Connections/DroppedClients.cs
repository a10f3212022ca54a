using System.Net;
using Storage.Messaging;
using Storage.Reactor.Metrics;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>A connection that a server has ended because its client broke the protocol. Servers do not report a peer
/// that has never spoken their protocol, such as a port scanner.</summary>
/// <param name="Protocol">As people write it, such as <c>NBD</c>.</param>
/// <param name="Client">Who it is and what it uses. The text is the same when the client connects again, so it has no
/// port and no process id.</param>
/// <param name="Reason">What the client has done.</param>
public sealed record ProtocolViolation(string Protocol, string Client, string Reason)
{
    /// <summary>Says where a client is, as a part of <see cref="Client"/>.</summary>
    /// <param name="remote">Its socket's address; any other than an IP address stands for a Unix socket.</param>
    public static string PlaceOf(EndPoint? remote) =>
        remote is IPEndPoint { Address: var address } ? $"at {NodeNames.Of(address)}" : "on a Unix socket";
}

/// <summary>Finds the clients that a gateway keeps dropping. Such a client usually connects again by itself and repeats
/// its request, so its user sees only a disk that hangs. Used on any thread.</summary>
public sealed class DroppedClients(TimeProvider time)
{
    /// <summary>The drops from which on a client is named.</summary>
    public const int Repeatedly = 3;

    /// <summary>The clients that are remembered. A further one replaces the one that was dropped longest ago.</summary>
    public const int MostClients = 1000;

    private const int MostNamed = 3;
    private const int LongestClient = 100;
    private const int LongestReason = 120;

    private readonly Lock _gate = new();
    private readonly OrderedDictionary<string, Drops> _clients = []; // the latest drop is last
    private readonly SortedDictionary<string, long> _totals = new(StringComparer.Ordinal);

    /// <summary>A client is forgotten when it has not been dropped for this long.</summary>
    public static TimeSpan Memory { get; } = TimeSpan.FromMinutes(5);

    /// <summary>Counts a drop.</summary>
    public void Add(ProtocolViolation violation)
    {
        string client = $"{violation.Protocol} client {GatewayReport.Printable(violation.Client, LongestClient)}";
        string reason = GatewayReport.Printable(violation.Reason, LongestReason);
        lock (_gate)
        {
            Forget();
            if (!_clients.Remove(client, out Drops before) && _clients.Count == MostClients)
            {
                _clients.RemoveAt(0);
            }

            _clients.Add(client, new Drops(before.Count + 1, time.GetTimestamp(), reason));
            _totals[violation.Protocol] = _totals.GetValueOrDefault(violation.Protocol) + 1;
        }
    }

    /// <summary>Names the clients that were dropped most often, each with its last reason.</summary>
    /// <returns>A text for <see cref="GatewayReport.DroppedClients"/>; empty if none was dropped repeatedly.</returns>
    public string Describe()
    {
        lock (_gate)
        {
            Forget();
            string[] all =
            [
                .. from client in _clients
                where client.Value.Count >= Repeatedly
                orderby client.Value.Count descending
                select $"{client.Key} was dropped {client.Value.Count} times ({client.Value.Reason})",
            ];
            return string.Join("; ", all.Take(MostNamed))
                + (all.Length > MostNamed ? $"; and {all.Length - MostNamed} more" : "");
        }
    }

    /// <summary>Adds the number of drops since the start to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        lock (_gate)
        {
            foreach ((string protocol, long count) in _totals)
            {
                page.Counter("storage_gateway_drops_total", "Connections that were ended for breaking the protocol")
                    .Add(count, ("protocol", protocol));
            }
        }
    }

    private void Forget()
    {
        while (_clients.Count > 0 && time.GetElapsedTime(_clients.GetAt(0).Value.At) >= Memory)
        {
            _clients.RemoveAt(0);
        }
    }

    private readonly record struct Drops(long Count, long At, string Reason);
}
