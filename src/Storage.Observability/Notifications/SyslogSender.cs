using System.Globalization;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Observability;

/// <summary>Sends entries of the audit log to a syslog server: RFC 5424 with JSON as the message, in UDP datagrams, or
/// with counted octets over TCP or TLS.</summary>
public static class SyslogSender
{
    private const int LogAudit = 13;
    private const int Warning = 4;
    private const int Notice = 5;

    /// <summary>Sends some entries over a connection of their own.</summary>
    /// <param name="server">With the scheme <c>udp</c>, <c>tcp</c> or <c>tls</c>, and a port.</param>
    /// <param name="entries">The entries.</param>
    /// <param name="cluster">The cluster's UUID.</param>
    /// <param name="caFile">A file with the authorities of a <c>tls</c> server; null for those of the system.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="SocketException">The server cannot be reached.</exception>
    /// <exception cref="IOException">The connection broke.</exception>
    public static async Task SendAsync(
        Uri server,
        IEnumerable<AuditEntry> entries,
        Guid cluster,
        string? caFile,
        CancellationToken cancellation
    )
    {
        bool isUdp = server.Scheme == "udp";
        using var socket = new Socket(
            isUdp ? SocketType.Dgram : SocketType.Stream,
            isUdp ? ProtocolType.Udp : ProtocolType.Tcp
        );
        await socket.ConnectAsync(server.IdnHost, server.Port, cancellation);
        byte[][] lines = [.. entries.Select(entry => Encoding.UTF8.GetBytes(LineOf(entry, cluster)))];
        if (isUdp)
        {
            foreach (byte[] line in lines)
            {
                await socket.SendAsync(line, cancellation);
            }

            return;
        }

        await using var plain = new NetworkStream(socket);
        await using SslStream? secure =
            server.Scheme == "tls" ? new SslStream(plain, leaveInnerStreamOpen: true) : null;
        if (secure is not null)
        {
            string pem = OutsideTrust.ReadFile(caFile, longest: 1 << 20);
            SslClientAuthenticationOptions tls = new OutsideTrust(
                pem,
                KnownSettings.AuditSyslogCaFile.Name
            ).NewOptions();
            tls.TargetHost = server.IdnHost;
            await secure.AuthenticateAsClientAsync(tls, cancellation);
        }

        byte[] all =
        [
            .. lines.SelectMany(line =>
                Encoding.ASCII.GetBytes(FormattableString.Invariant($"{line.Length} ")).Concat(line)
            ),
        ];
        await (secure ?? (Stream)plain).WriteAsync(all, cancellation);
        await (secure?.ShutdownAsync() ?? Task.CompletedTask);

        // Syslog confirms nothing. But a server that hangs up after our end has read all before it.
        socket.Shutdown(SocketShutdown.Send);
        await plain.CopyToAsync(Stream.Null, cancellation);
    }

    private static string LineOf(AuditEntry entry, Guid cluster)
    {
        int priority =
            (8 * LogAudit) + (entry.Result is AuditResults.Refused or AuditResults.Failed ? Warning : Notice);
        var fields = new JsonObject
        {
            ["cluster"] = cluster.ToString(),
            ["sequence"] = entry.Sequence,
            ["who"] = entry.Who,
            ["from"] = entry.From,
            ["face"] = entry.Face,
            ["action"] = entry.Action,
            ["subject"] = entry.Subject,
            ["details"] = entry.Details,
            ["result"] = entry.Result,
            ["reason"] = entry.Reason,
            ["reporter"] = entry.Reporter,
            ["count"] = Math.Max(1, entry.Count),
            ["login"] = entry.Login,
            ["command_id"] = entry.CommandId == 0 ? "" : entry.CommandId.ToString(CultureInfo.InvariantCulture),
            ["command"] = entry.Command,
        };
        return string.Create(
            CultureInfo.InvariantCulture,
            $"<{priority}>1 {DateTimeOffset.FromUnixTimeMilliseconds(entry.TimeUnixMs):yyyy-MM-ddTHH:mm:ss.fffZ} "
                + $"{Environment.MachineName} storage - audit - {fields.ToJsonString()}"
        );
    }
}
