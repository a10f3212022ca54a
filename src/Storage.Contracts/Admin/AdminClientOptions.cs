namespace Storage.Rpc.Admin;

/// <summary>Settings of an <see cref="AdminClient"/>.</summary>
public sealed record AdminClientOptions
{
    /// <summary>Time for a unary call without a deadline of its own, whichever monitors it takes.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Time for a monitor to take a connection before the next one is tried.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Certificates for addresses with https; null for the system's.</summary>
    public System.Net.Security.SslClientAuthenticationOptions? Tls { get; init; }

    /// <summary>The cluster that is meant; empty for whichever answers. A monitor of another one counts as
    /// unavailable. Without TLS nothing else shows that an address has passed to another cluster.</summary>
    public Guid Fsid { get; init; }

    /// <summary>The <see cref="AdminRequest.Command"/> of all calls; null for none.</summary>
    public AuditEntry? Command { get; init; }

    /// <summary>Longest reply in bytes. 256 MiB holds a list of a million placement groups.</summary>
    public int LongestReply { get; init; } = 256 << 20;
}
