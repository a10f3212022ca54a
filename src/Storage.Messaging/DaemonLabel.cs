using System.Net;

namespace Storage.Messaging;

/// <summary>What a daemon says of itself when it greets, for operators to read. No right rests on it.</summary>
/// <param name="Name">As in <c>osd.3</c> or <c>nbd</c>.</param>
/// <param name="Host">Its machine's name.</param>
/// <param name="Build">Version and commit of its program.</param>
/// <param name="IsExposed">It serves plain text to other machines.</param>
public sealed record DaemonLabel(string Name, string Host, string Build, bool IsExposed = false)
{
    /// <summary>Where it serves <c>/metrics</c>; null for nowhere.</summary>
    public IPEndPoint? Metrics { get; init; }
}
