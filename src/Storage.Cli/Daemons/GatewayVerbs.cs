using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Hosting.Folders;

namespace Storage.Cli.Daemons;

/// <summary>What NBD and S3 gateways have in common: a data folder with nothing but their configuration, or a cluster
/// and an address.</summary>
internal static class GatewayVerbs
{
    public static Option<string?> Cluster() =>
        new("--cluster")
        {
            Description = "The cluster's data folder, where its monitors stand; default $STORAGE_CLUSTER.",
        };

    /// <summary>The mkfs verb of a role; <paramref name="domain"/> is an option of S3 gateways.</summary>
    public static Verb Mkfs(string role, int port, Option<string?>? domain = null)
    {
        var verb = new Verb(
            "mkfs",
            "Makes a gateway's data folder: its configuration.",
            $"storage {role} mkfs --data /var/lib/storage/{role}.0 --listen 127.0.0.1:{port}"
        );
        var cluster = verb.Takes(Cluster());
        var listen = verb.Option<string>("--listen", "Where it will listen, HOST:PORT.", isRequired: true);
        verb.Add(DaemonOptions.InsecureNetworkOption);
        if (domain is not null)
        {
            verb.Add(domain);
        }

        PortalOptions? portalOptions = role == "nbd" ? new PortalOptions(verb) : null;
        return verb.Does(
            (run, _) =>
            {
                string folder = DaemonOptions.Folder(run);
                GatewayFolder.Format(
                    folder,
                    role,
                    ClusterFile.Find(run.Get(cluster)),
                    run.Get(listen)!,
                    DaemonOptions.InsecureNetwork(run),
                    domain is null ? null : run.Get(domain),
                    portalOptions?.Read(run)
                );
                Console.Error.WriteLine(
                    $"{role} gateway made in {folder}; start it with: storage {role} run --data {folder}"
                );
                return Task.CompletedTask;
            }
        );
    }

    /// <summary>A gateway's configuration from its folder, or from a cluster's folder and --listen.</summary>
    public static (DaemonFile File, DaemonSettings Settings) Read(Invocation run, string role, string? listen)
    {
        DaemonFile file = FileOf(run, role, listen);
        DaemonSettings settings = DaemonOptions.Settings(run, file.Fsid);
        AddressRules.ParseListen(file.Listen, settings.Home.MayLeaveLoopback);
        return (file, settings);
    }

    private static DaemonFile FileOf(Invocation run, string role, string? listen)
    {
        if (run.Data is { Length: > 0 } data && DaemonFile.Exists(data))
        {
            DaemonFile file = DaemonFile.Read(data, role);
            return listen is null ? file : file with { Listen = listen };
        }

        if (listen is null)
        {
            throw new OperatorException(
                $"name the gateway's data folder with --data DIR (made by storage {role} mkfs), or say where to "
                    + "listen with --listen HOST:PORT."
            );
        }

        ClusterFile cluster = run.Cluster;
        return new DaemonFile
        {
            Role = role,
            Fsid = cluster.Fsid,
            Listen = AddressRules.Parse(listen).ToString(),
            Monitors = [.. cluster.Monitors.Select(monitor => monitor.Address)],
            Region = cluster.S3Region,
        };
    }
}
