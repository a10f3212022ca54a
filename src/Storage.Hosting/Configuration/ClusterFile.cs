using System.Text.Json;
using System.Text.Json.Serialization;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Hosting.Configuration;

/// <summary>A monitor as clients find it.</summary>
/// <param name="Id">Its number.</param>
/// <param name="Name">Its name, as in <c>a</c>.</param>
/// <param name="Address">HOST:PORT for messages.</param>
/// <param name="AdminAddress">HOST:PORT of the admin API.</param>
public sealed record MonitorEntry(ulong Id, string Name, string Address, string AdminAddress)
{
    /// <summary>The entry for a monitor of the cluster map.</summary>
    public static MonitorEntry Of(Cluster.MonitorInfo monitor) =>
        new(monitor.Id, monitor.Name, monitor.Address.ToString(), monitor.AdminAddress.ToString());

    /// <summary>The entry for a monitor that the admin API has listed.</summary>
    public static MonitorEntry Of(Rpc.Admin.MonitorInfo monitor) =>
        new(monitor.Id, monitor.Name, monitor.Address, monitor.AdminAddress);
}

/// <summary>A daemon of a local cluster.</summary>
/// <param name="Name">As in <c>osd.0</c>; also its folder, log and pid file within the cluster's data folder.</param>
/// <param name="Role"><c>mon</c>, <c>osd</c>, <c>nbd</c> or <c>s3</c>.</param>
/// <param name="Address">HOST:PORT where it serves its users.</param>
public sealed record DaemonEntry(string Name, string Role, string Address)
{
    /// <summary>The rehearsal's host that it runs on; null for this machine.</summary>
    [JsonIgnore]
    public RehearsalHost? Host { get; init; }

    /// <summary>What it is called where it runs: each host has gateways of the same names.</summary>
    [JsonIgnore]
    public string OwnName => Host is not null && Role is "nbd" or "s3" ? Role + ".0" : Name;
}

/// <summary>
/// <c>cluster.json</c>: how to reach a cluster, and what runs of it on this machine. Holds no secret.
/// </summary>
public sealed record ClusterFile
{
    /// <summary>The name of the file in its folder.</summary>
    public const string FileName = "cluster.json";

    /// <summary>Names the cluster for commands that are given no <c>--data</c>.</summary>
    public const string EnvironmentVariable = "STORAGE_CLUSTER";
    private const int FormatVersion = 1;

    /// <summary>The command that this process runs, which all its clients of the admin API name to the monitors; null
    /// in a daemon.</summary>
    public static AuditEntry? Command { get; set; }

    /// <summary>The version of the file's format.</summary>
    public int Version { get; init; } = FormatVersion;

    /// <summary>The cluster's id, which never changes.</summary>
    public required Guid Fsid { get; init; }

    /// <summary>The monitors at which clients begin to look for the cluster.</summary>
    public required IReadOnlyList<MonitorEntry> Monitors { get; init; }

    /// <summary>The daemons that run from this folder; none if it only serves clients.</summary>
    public IReadOnlyList<DaemonEntry> Daemons { get; init; } = [];

    /// <summary>The region that new S3 gateways are given.</summary>
    public string S3Region { get; init; } = "us-east-1";

    /// <summary>Bytes of each OSD's block file.</summary>
    public long OsdBytes { get; init; }

    /// <summary>Whether the local cluster's daemons are started so that 'storage fault' can hurt them. Takes effect at
    /// their next start.</summary>
    public bool FaultInjection { get; init; }

    /// <summary>Whether the local cluster's daemons run in one process.</summary>
    public bool SingleProcess { get; init; }

    /// <summary>The folder it was read from.</summary>
    [JsonIgnore]
    public string Folder { get; init; } = "";

    /// <summary>Where <see cref="Monitors"/> take the connections of clients; these are not their admin
    /// addresses.</summary>
    [JsonIgnore]
    public IReadOnlyList<NodeAddress> MonitorAddresses =>
        [.. Monitors.Select(monitor => AddressRules.Parse(monitor.Address))];

    /// <summary>Whether an identity lies beside it.</summary>
    [JsonIgnore]
    public bool HasIdentity => File.Exists(Path.Combine(Folder, IdentityFolder.IdentityName));

    /// <summary>Reads the identity beside it, and renews its certificate if that is due.</summary>
    /// <returns>Null if there is none.</returns>
    internal IdentityFolder? OpenIdentity()
    {
        if (!HasIdentity)
        {
            return null;
        }

        var identity = new IdentityFolder(Folder);
        KeeperOf(identity).LookAsync(default).GetAwaiter().GetResult();
        return identity;
    }

    /// <summary>Makes a client of the monitors' admin API.</summary>
    public AdminClient ConnectAdmin(AdminClientOptions? options = null, bool onlyTls = false) =>
        MapAdmin.Connect(
            Monitors.Select(monitor => monitor.AdminAddress),
            OpenIdentity(),
            (options ?? new AdminClientOptions()) with
            {
                Fsid = Fsid,
                Command = Command,
            },
            onlyTls
        );

    /// <summary>Gets a new certificate for the identity beside it.</summary>
    public async Task<PeerCertificate> RenewAsync(IEnumerable<string> addresses, CancellationToken cancellation)
    {
        IdentityFolder identity = HasIdentity
            ? new(Folder)
            : throw new OperatorException($"{Folder} holds no identity; name its folder with --data.");
        await KeeperOf(identity).RenewAsync(addresses, cancellation);
        return identity.Current!.Own;
    }

    /// <summary>Changes the file as it is now: daemons and commands of a node both do.</summary>
    public ClusterFile Change(Func<ClusterFile, ClusterFile> change)
    {
        using IDisposable alone = WholeFile.Hold(Folder);
        ClusterFile changed = change(TryRead(Folder) ?? this);
        changed.Write();
        return changed;
    }

    /// <summary>The region with which clients sign: the setting <c>s3_region</c>, or else <see cref="S3Region"/>.
    /// </summary>
    public async Task<string> ReadS3RegionAsync(AdminClient admin, CancellationToken cancellation)
    {
        ConfigGetReply set = await admin.ConfigGetAsync(new ConfigGetRequest(), cancellationToken: cancellation);
        return KnownSettings.Region.In(
            name => set.Entries.FirstOrDefault(entry => $"{entry.Section}/{entry.Key}" == name)?.Value,
            S3Region
        );
    }

    /// <summary>Writes down who the monitors are now.</summary>
    public async Task<ClusterFile> FollowMonitorsAsync(AdminClient admin, CancellationToken cancellation)
    {
        MonStatusReply status = await admin.MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation);
        return Change(file => file with { Monitors = [.. status.Monitors.Select(MonitorEntry.Of)] });
    }

    /// <summary>The local daemon of that name.</summary>
    /// <exception cref="OperatorException">There is none.</exception>
    public DaemonEntry Daemon(string name) =>
        Daemons.FirstOrDefault(daemon => daemon.Name == name)
        ?? throw new OperatorException(
            $"no daemon '{name}' in {Folder}; there are {string.Join(", ", Daemons.Select(daemon => daemon.Name))}."
        );

    /// <summary>The folder of the cluster that a command means.</summary>
    public static string FindFolder(string? data) =>
        Path.GetFullPath(
            data
                ?? Environment.GetEnvironmentVariable(EnvironmentVariable) switch
                {
                    null or "" => Path.Combine("cluster", "data"),
                    string folder => folder,
                }
        );

    /// <summary>Reads the cluster that a command means; where it names none and there is no local one, that of this
    /// machine.</summary>
    /// <param name="data">The folder that the command names; null for none.</param>
    /// <param name="isForNode">The command makes sense on a node only.</param>
    /// <exception cref="OperatorException">There is none, or its file is damaged.</exception>
    public static ClusterFile Find(string? data, bool isForNode = false)
    {
        string folder = FindFolder(data);
        if (data is null && Environment.GetEnvironmentVariable(EnvironmentVariable) is null or "")
        {
            string[] usual = [folder, NodeFile.DefaultFolder, NodeFile.SettingsFolder];
            bool isInstalled = isForNode || Directory.Exists(NodeFile.DefaultFolder);
            folder = usual.FirstOrDefault(
                one => File.Exists(Path.Combine(one, FileName)),
                isInstalled ? NodeFile.DefaultFolder : folder
            );
        }

        string advice =
            isForNode || folder == NodeFile.DefaultFolder
                ? "This machine has not joined one: run 'storage join TOKEN' ('storage token create' on a node prints "
                    + "that line), or 'storage cluster create' for a new cluster"
                : $"Start one with '{OperatorCommands.Up}{OperatorCommands.DataOption(folder)}'";
        return TryRead(folder)
            ?? throw new OperatorException(
                $"no cluster in {folder}. {advice}, or name another folder with --data or ${EnvironmentVariable}."
            );
    }

    /// <summary>Reads a folder's cluster; null if there is none.</summary>
    /// <exception cref="OperatorException">The file is damaged or of another version.</exception>
    public static ClusterFile? TryRead(string folder)
    {
        string path = Path.Combine(folder, FileName);
        if (JsonFile.TryRead(path, ConfigurationJson.Default.ClusterFile) is not { } file)
        {
            return null;
        }

        JsonFile.CheckVersion(path, file.Version, FormatVersion);
        return file with
        {
            Folder = folder,
            Daemons = [.. file.Daemons ?? [], .. RehearsalHost.Of(folder).SelectMany(host => host.Daemons)],
        };
    }

    /// <summary>Replaces the file in <see cref="Folder"/>. Daemons of a rehearsal's hosts are left out, since those
    /// have their own files.</summary>
    public void Write() =>
        JsonFile.Publish(
            Path.Combine(Folder, FileName),
            this with
            {
                Daemons = [.. Daemons.Where(daemon => daemon.Host is null)],
            },
            ConfigurationJson.Default.ClusterFile
        );

    /// <summary>The content of a file that tells a client elsewhere how to reach this cluster.</summary>
    public string ToClientJson() =>
        JsonSerializer.Serialize(
            new ClusterFile { Fsid = Fsid, Monitors = Monitors },
            ConfigurationJson.Default.ClusterFile
        );

    internal IdentityKeeper KeeperOf(IdentityFolder identity) =>
        new(
            identity,
            () => Monitors.Select(monitor => monitor.AdminAddress),
            text => Console.Error.WriteLine($"storage: {text}")
        );
}
