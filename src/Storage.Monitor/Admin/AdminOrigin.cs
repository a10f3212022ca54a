using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Admin;

/// <summary>Where a request of the admin API comes from.</summary>
/// <param name="Id">The name by which all monitors recognize a repeat of it.</param>
/// <param name="Principal">Who has asked.</param>
/// <param name="From">The caller's IP address; empty inside a monitor's process.</param>
internal sealed record AdminOrigin(RequestId Id, Principal Principal, string From = "")
{
    /// <inheritdoc cref="Rpc.Admin.AdminRequest.FirstSentAfter"/>
    public long? FirstSentAfter { get; init; }

    /// <inheritdoc cref="Rpc.Admin.AdminRequest.Command"/>
    public Rpc.Admin.AuditEntry? Command { get; init; }

    /// <summary>The caller's name in the logs.</summary>
    public string Who => Principal == Principal.Inside ? "monitor" : Principal.Name;
}
