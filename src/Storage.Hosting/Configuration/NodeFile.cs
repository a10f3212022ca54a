using System.Text.Json.Serialization;
using Storage.Cluster;

namespace Storage.Hosting.Configuration;

/// <summary><c>node.json</c>, beside <c>cluster.json</c>: what a machine was told when it joined.</summary>
/// <param name="Name">Of its CRUSH host, its monitor and its identity; stays when the machine's name changes.</param>
/// <param name="Address">The IP address that others are told.</param>
/// <param name="Bind">The one that daemons listen on.</param>
/// <param name="PortBase">Ports follow from it as in a local cluster.</param>
/// <param name="Names">More addresses and DNS names for its certificate.</param>
/// <param name="Location">CRUSH buckets above its host, by type.</param>
/// <param name="HasJoined">Whether the command that made it got to its end.</param>
/// <param name="Version">Of this file.</param>
public sealed record NodeFile(
    string Name,
    string Address,
    string Bind,
    int PortBase,
    IReadOnlyList<string> Names,
    IReadOnlyDictionary<string, string> Location,
    bool HasJoined = false,
    int Version = NodeFile.FormatVersion
)
{
    /// <summary>Where a node keeps its identity and its daemons' folders.</summary>
    public const string DefaultFolder = "/var/lib/storage";

    /// <summary>Where an operator's own files are; on a machine that is no node also its identity.</summary>
    public const string SettingsFolder = "/etc/storage";

    /// <summary>The name of the file in a node's folder.</summary>
    public const string FileName = "node.json";

    private const int FormatVersion = 1;

    /// <summary>All that its certificate names.</summary>
    [JsonIgnore]
    public IReadOnlyList<string> Addresses => [.. Names.Prepend(Address).Distinct()];

    /// <summary>Its monitor, if it is to run one; without a number.</summary>
    [JsonIgnore]
    public MonitorInfo Monitor => new(0, Name, At(0), At(PortLayout.AdminOffset));

    /// <summary>The folder that a command means which makes a node.</summary>
    public static string FindFolder(string? data) =>
        data is null && Environment.GetEnvironmentVariable(ClusterFile.EnvironmentVariable) is null or ""
            ? DefaultFolder
            : ClusterFile.FindFolder(data);

    /// <summary>Where a file is that the operator keeps for the daemons of a node's or a cluster's folder.</summary>
    public static string OperatorsFile(string folder, string name) =>
        Path.Combine(folder == DefaultFolder ? SettingsFolder : folder, name);

    /// <summary>Reads a folder's file; null if it is no node's.</summary>
    public static NodeFile? TryRead(string folder)
    {
        string path = Path.Combine(folder, FileName);
        NodeFile? file = JsonFile.TryRead(path, ConfigurationJson.Default.NodeFile);
        JsonFile.CheckVersion(path, file?.Version ?? FormatVersion, FormatVersion);
        return file;
    }

    /// <summary>The node's address for others, with the port at an offset from <see cref="PortBase"/>.</summary>
    public NodeAddress At(int offset) => new(Address, PortBase + offset);

    /// <summary>Creates or replaces the file in a node's folder.</summary>
    public void Write(string folder) =>
        JsonFile.Publish(Path.Combine(folder, FileName), this, ConfigurationJson.Default.NodeFile);
}
