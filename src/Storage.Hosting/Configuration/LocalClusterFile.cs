using Storage.Coding;

namespace Storage.Hosting.Configuration;

/// <summary><c>local.json</c>: what a local cluster begins with. This is not part of <see cref="ClusterFile"/>, because
/// the commands of release 1.3 refuse that file if it has a key that they do not know.</summary>
public sealed record LocalClusterFile
{
    private const string FileName = "local.json";

    /// <summary>The erasure code of the first pools, as in <c>4+2</c>; null for copies.</summary>
    public string? Redundancy { get; init; }

    /// <summary>The device class with which each OSD begins, by its number; null for <c>ssd</c>.</summary>
    public IReadOnlyList<string>? OsdClasses { get; init; }

    /// <summary>Reads the file in a cluster's folder. Clusters of older releases have none, and get the
    /// defaults.</summary>
    /// <exception cref="OperatorException">The file is damaged.</exception>
    public static LocalClusterFile Read(string folder) =>
        JsonFile.TryRead(Path.Combine(folder, FileName), ConfigurationJson.Default.LocalClusterFile) ?? new();

    /// <summary>Writes the file into a cluster's folder, which must exist.</summary>
    public void Write(string folder) =>
        JsonFile.Write(Path.Combine(folder, FileName), this, ConfigurationJson.Default.LocalClusterFile);
}
