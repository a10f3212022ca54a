using Storage.Machine;

namespace Storage.Hosting.Configuration;

/// <summary>A host of <c>cluster/up --hosts</c> as it looks from outside its namespaces.</summary>
/// <param name="Folder">Holds its disks, <c>state</c> (its <see cref="NodeFile.DefaultFolder"/>) and <c>enter</c>,
/// which runs a command in it.</param>
public sealed record RehearsalHost(string Folder)
{
    public string Name => Path.GetFileName(Folder);

    public string State => Path.Combine(Folder, "state");

    public NodeFile Node => NodeFile.TryRead(State)!;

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

    public string Run(params string[] command) => SystemTool.Run(Path.Combine(Folder, "enter"), command);
}
