using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Listens at the machine's address in the cluster network, for as long as the settings name such a network.
/// Only OSDs are served there.</summary>
internal sealed partial class ClusterListener(
    OsdState state,
    ITransport transport,
    Func<IConnection, IConnectionHandler?> accept
)
{
    private IListener? _listener;
    private string? _failure;

    /// <summary>The IP address at which it listens; null if it does not.</summary>
    public string? Host { get; private set; }

    /// <summary>Whether it should listen, and cannot.</summary>
    public bool IsLacking { get; private set; }

    /// <summary>Follows the settings and the machine's addresses.</summary>
    public void Tick()
    {
        NetworkRanges? network = state.Options.ClusterNetwork;
        IReadOnlyList<string>? addresses = network is null ? [] : state.Options.MachineAddresses();
        if (addresses is null)
        {
            return;
        }

        // A machine may get a further address there, as from keepalived.
        string? wanted = addresses.Where(network is null ? _ => false : network.Contains).MinBy(one => one != Host);
        if (wanted != Host)
        {
            Close();
            Host = wanted is not null && TryListen(wanted) ? wanted : null;
        }

        IsLacking = network is not null && Host is null;
    }

    public void Close()
    {
        _listener?.Dispose();
        (_listener, Host) = (null, null);
    }

    private bool TryListen(string host)
    {
        string bound = state.Options.BindHost ?? state.Address.Host;
        if (bound == host || bound == (host.Contains(':', StringComparison.Ordinal) ? "::" : "0.0.0.0"))
        {
            return true;
        }

        try
        {
            _listener = transport.Listen(state.Address with { Host = host }, connection =>
                connection.Peer.Kind == EntityKind.Osd ? accept(connection) : null
            );
            _failure = null;
            return true;
        }
        catch (IOException e)
        {
            if (_failure != e.Message)
            {
                LogFailure(state.Logger, state.Id, _failure = e.Message);
            }

            return false;
        }
    }

    [LoggerMessage(21, LogLevel.Warning, "{Osd} does not use the cluster network: {Reason}")]
    private static partial void LogFailure(ILogger logger, OsdId osd, string reason);
}
