using Storage.Gateway;

namespace Storage.Vhost;

/// <summary>Settings of a <see cref="VhostServer"/>.</summary>
/// <param name="Folder">Where the sockets are. It is made with the first one.</param>
public sealed record VhostOptions(string Folder)
{
    /// <summary>The names of this machine, by which its guests match attachments.</summary>
    public IReadOnlyList<string> HostNames { get; init; } = [];

    /// <summary>The pause before a volume is opened again, or a write that has found no space is repeated. Default 1 s.
    /// </summary>
    public TimeSpan Retry { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How long a hypervisor that stops a disk is kept waiting for the volume or for space. It can do
    /// nothing else meanwhile. Default 30 s.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Connections to one socket at once; one more is closed. Default 256.</summary>
    public int MostGuestsPerSocket { get; init; } = 256;

    /// <summary>Takes what deserves a warning in the log; called on any loop, as often as guests cause it.</summary>
    public Action<string> Warn { get; init; } = static _ => { };

    /// <summary>Is told of each connection that ends because its hypervisor broke the protocol; on any loop.</summary>
    public Action<ProtocolViolation> ProtocolViolated { get; init; } = static _ => { };

    /// <summary>How often a guest's requests make the gateway look for hypervisors that share the volume.</summary>
    internal TimeSpan LookForOthers { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>From when on a request, or the opening of a volume, is said to wait.</summary>
    internal TimeSpan SlowAfter { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Tells hypervisors apart by their process ids. Those of a test share one process.</summary>
    internal Func<int, ulong> IdentifyProcess { get; init; } = SightingFile.IdentifyProcess;
}
