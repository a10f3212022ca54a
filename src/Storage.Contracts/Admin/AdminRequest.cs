namespace Storage.Rpc.Admin;

/// <summary>A request of the admin API as it came.</summary>
/// <param name="Method">The method's name, as in <c>OsdTree</c>.</param>
/// <param name="Body">The encoded request; not changed afterwards.</param>
/// <param name="Id">The client's name for it, under which it may come again and is carried out once; empty if it gave
/// none.</param>
public readonly record struct AdminRequest(string Method, ReadOnlyMemory<byte> Body, Guid Id = default)
{
    /// <summary>The metadata that carries <see cref="Id"/>: 16 bytes.</summary>
    public const string IdHeader = "storage-request-id-bin";

    /// <summary>The metadata that names the cluster which a request is meant for: its fsid, as text.</summary>
    public const string ClusterHeader = "storage-cluster";

    /// <summary>The metadata in which a monitor's answer says how many changes have been made, and in which a request
    /// carries <see cref="FirstSentAfter"/>: a decimal number.</summary>
    public const string ChangesHeader = "storage-changes";

    /// <summary>The metadata that carries <see cref="Command"/>, encoded.</summary>
    public const string CommandHeader = "storage-command-bin";

    /// <summary>What the command that makes the call says of itself: its id, words and login. Null for other callers.
    /// </summary>
    public AuditEntry? Command { get; init; }

    /// <summary>A count of changes that a monitor had reached before the request was first sent; null if that is not
    /// known. By it the monitors refuse a request whose answer they may have forgotten.</summary>
    public long? FirstSentAfter { get; init; }

    /// <summary>The body before a monitor has added to it. Only this is the same in each repetition.</summary>
    public ReadOnlyMemory<byte> BodyAsSent { get; } = Body;

    /// <summary>The caller's IP address, for the audit log; null inside a monitor's process.</summary>
    public string? From { get; init; }
}
