using Storage.Block;

namespace Storage.Volumes;

/// <summary>A gateway that has a volume, or a snapshot of it, open for clients.</summary>
/// <param name="Gateway">The gateway's name, the same at each of its starts; <see cref="VolumeLockRecord.Holder"/> of
/// the locks that it takes.</param>
/// <param name="Instance">Drawn at each start of the gateway.</param>
/// <param name="Session">Drawn each time that the gateway opens the volume for its first client.</param>
/// <param name="Snapshot">Id of the snapshot that is open; 0 for the volume itself.</param>
/// <param name="SinceUnixMilliseconds">When it was opened, by the gateway's clock.</param>
/// <param name="Writes">Whether it has written since.</param>
/// <param name="ClientCount">Connections to the gateway; 0 while it waits for a client that was cut off.</param>
/// <param name="Clients">Where the first of them came from; at most <see cref="MostClients"/>.</param>
public sealed record VolumeOpener(
    string Gateway,
    ulong Instance,
    ulong Session,
    ulong Snapshot,
    long SinceUnixMilliseconds,
    bool Writes,
    int ClientCount,
    IReadOnlyList<string> Clients
)
{
    /// <summary>Addresses of clients that are kept.</summary>
    internal const int MostClients = 8;

    /// <summary>How many of the clients are not connected at the moment: their guests do not use the disk, and come
    /// back when they do.</summary>
    public int AbsentCount { get; init; }

    /// <summary>How its clients use the volume, or how the last one did if it was cut off.</summary>
    public ClientKinds Kinds { get; init; }

    /// <summary>The owner that the gateway's writes name, by which they can be fenced. It is 0 for a snapshot, and for
    /// gateways of release 1.3.</summary>
    public ulong LockOwner { get; init; }

    /// <summary>For each of <see cref="Clients"/>, the names by which it matches attachments.</summary>
    public IReadOnlyList<IReadOnlyList<string>> ClientNames { get; init; } = [.. Clients.Select(_ => (string[])[])];

    /// <summary>There may be clients whose names <see cref="ClientNames"/> does not show.</summary>
    public bool HasUnlistedNames { get; init; } = true;

    /// <summary>The names of every client that may be served. An empty list stands for clients that are not known.
    /// </summary>
    public IEnumerable<IReadOnlyList<string>> Initiators => HasUnlistedNames ? ClientNames.Append([]) : ClientNames;

    /// <summary>Whether an iSCSI or NVMe host is among the clients.</summary>
    public bool HasAnyHost => UnlistedHosts.Count > 0 || ClientNames.Any(names => names.Any(HostNames.IsOfHost));

    /// <summary>The hashes of the iSCSI and NVMe names that <see cref="ClientNames"/> has no room for.</summary>
    internal IReadOnlyList<ulong> UnlistedHosts { get; init; } = [];

    /// <summary>Whether an iSCSI or NVMe host is among the clients, by its name as its target has it.</summary>
    public bool HasHost(string name) =>
        ClientNames.Any(names => names.Contains(name))
        || (UnlistedHosts.Count > 0 && UnlistedHosts.Contains(HostNames.HashOf(name)));

    /// <summary>Whether all its clients are known to be iSCSI or NVMe hosts that other openers serve too.</summary>
    public bool HasAllHostsIn(IEnumerable<VolumeOpener> others) =>
        Initiators.All(names =>
            names.Any(name =>
                HostNames.IsOfHost(name) && others.Any(one => one.Snapshot == Snapshot && one.HasHost(name))
            )
        );

    /// <summary>The machine of a client's address.</summary>
    /// <param name="client">HOST:PORT.</param>
    /// <returns>HOST.</returns>
    internal static string HostOf(string client) =>
        client.LastIndexOf(':') is >= 0 and var colon ? client[..colon] : client;

    /// <summary>Who has it open, and where: <c>client 10.0.0.7:50112 through gateway nbd.0</c>.</summary>
    /// <returns>The text, without the time.</returns>
    public string Describe()
    {
        string clients = ClientCount switch
        {
            0 => "a client that was cut off",
            1 => $"client {string.Join("", Clients)}",
            _ when ClientCount > Clients.Count => $"{ClientCount} clients ({string.Join(", ", Clients)}, ...)",
            _ => $"clients {string.Join(", ", Clients)}",
        };
        string absent = AbsentCount switch
        {
            0 => "",
            _ when AbsentCount == ClientCount => ", not connected until the disk is used,",
            _ => $", {AbsentCount} of them not connected until the disk is used,",
        };
        return $"{clients}{absent} through gateway {Gateway}";
    }
}
