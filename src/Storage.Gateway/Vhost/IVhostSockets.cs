namespace Storage.Gateway;

/// <summary>The vhost-user sockets of one block gateway, which outlast its process. Used on its first loop.</summary>
public interface IVhostSockets
{
    /// <summary>The sockets that a gateway may have.</summary>
    const int Most = 4096;

    /// <summary>Where the sockets are.</summary>
    string Folder { get; }

    /// <summary>The names by which their guests match attachments; the machine's name in the cluster comes first.
    /// </summary>
    IReadOnlyList<string> HostNames { get; }

    /// <summary>What the sockets serve.</summary>
    IReadOnlyCollection<VhostExport> Exports { get; }

    /// <summary>Tells of one of the <see cref="Exports"/>.</summary>
    VhostSocketState StateOf(VhostExport export);

    /// <summary>Makes a socket, unless it exists.</summary>
    /// <exception cref="IOException">It cannot be made.</exception>
    Task AddAsync(VhostExport export);

    /// <summary>Removes a socket, if it exists. Its connections stay.</summary>
    void Remove(VhostExport export);
}

/// <summary>A vhost-user socket at one moment.</summary>
/// <param name="Path">Where it is.</param>
/// <param name="Guests">Its connections.</param>
/// <param name="Problem">Why a guest's requests wait or fail; null if none do.</param>
public sealed record VhostSocketState(string Path, int Guests, string? Problem)
{
    /// <summary>Why a request has failed earlier, or what was wrong with a connection that has ended; null if nothing
    /// was. A new connection clears the latter.</summary>
    public string? PastProblem { get; init; }
}
