using Storage.Machine;

namespace Storage.Hosting.Configuration;

/// <summary>A host of <c>cluster/up --hosts</c> as it looks from outside its namespaces.</summary>
/// <param name="Folder">Holds its disks, <c>state</c> (its <see cref="NodeFile.DefaultFolder"/>) and <c>enter</c>,
/// which runs a command in it.</param>
public sealed record RehearsalHost(string Folder)
{
    /// <summary>The host's name, which is that of its folder.</summary>
    public string Name => Path.GetFileName(Folder);

    /// <summary>The path at which the host's node folder is seen from outside.</summary>
    public string State => Path.Combine(Folder, "state");

    /// <summary>Its <c>node.json</c>, read anew each time. The host must have joined.</summary>
    public NodeFile Node => NodeFile.TryRead(State)!;

    /// <summary>Its daemons. Gateways get the host's name as a suffix, so that names are unique in the
    /// rehearsal.</summary>
    public IEnumerable<DaemonEntry> Daemons =>
        from daemon in ClusterFile.TryRead(State)?.Daemons ?? []
        select daemon with
        {
            Host = this,
            Name = daemon.Role is "nbd" or "s3" ? $"{daemon.Role}.{Name}" : daemon.Name,
        };

    /// <summary>The hosts of a cluster's folder that have joined; none unless it is a rehearsal's.</summary>
    public static RehearsalHost[] Of(string folder) =>
        Path.Combine(folder, "hosts") is var hosts && Directory.Exists(hosts)
            ?
            [
                .. Directory
                    .GetDirectories(hosts)
                    .Order(StringComparer.Ordinal)
                    .Select(host => new RehearsalHost(host))
                    .Where(host => NodeFile.TryRead(host.State) is not null),
            ]
            : [];

    /// <summary>Runs a program in the host's namespaces, and returns what it has printed.</summary>
    public string Run(params string[] command) => SystemTool.Run(Path.Combine(Folder, "enter"), command);
}
