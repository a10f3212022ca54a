using System.Diagnostics;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Local;

/// <summary>Adds and removes the monitors of a local cluster: their entries in the map, their folders and processes,
/// and the files that name them.</summary>
public static class LocalMonitors
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);

    /// <summary>Adds a monitor to a local cluster, starts it, and waits until it votes.</summary>
    public static async Task<MonAddReply> AddLocalAsync(
        ClusterFile cluster,
        AdminClient admin,
        string name,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        using IDisposable alone = await LocalLock
            .OfClusterAsync(
                cluster.Folder,
                () => report("another command is at work on this cluster; waiting for it"),
                cancellation
            )
            .ConfigureAwait(false);
        cluster = ClusterFile.Find(cluster.Folder);
        if (
            cluster.HasIdentity
            && (NodeFile.TryRead(cluster.Folder) is not null || !cluster.MonitorAddresses.All(AddressRules.IsLoopback))
        )
        {
            throw new OperatorException(
                "a node gets a monitor by 'storage auth caps node.NAME --allow monitor', then 'storage join' on it."
            );
        }

        (string address, string adminAddress) = cluster.Monitors.FirstOrDefault(monitor => monitor.Name == name)
            is { } known
            ? (known.Address, known.AdminAddress)
            : LocalLayout.FreeMonitorAddresses(cluster);
        if (cluster.SingleProcess)
        {
            throw new OperatorException(
                "all daemons of this cluster run in one process, which starts with the monitors it was made with; "
                    + "give --address, --admin-address and --folder for one that runs beside it."
            );
        }

        string folder = Path.Combine(cluster.Folder, "mon." + name);
        MonAddReply added = await MonitorAddition
            .AddAsync(admin, name, address, adminAddress, folder, mayLeaveLoopback: false, cancellation)
            .ConfigureAwait(false);
        var daemon = new DaemonEntry("mon." + name, "mon", address);
        cluster = cluster with
        {
            Monitors =
            [
                .. cluster.Monitors.Where(monitor => monitor.Name != name),
                new MonitorEntry(added.Id, name, address, adminAddress),
            ],
            Daemons =
            [
                .. cluster.Daemons.Where(other => other.Role == "mon" && other.Name != daemon.Name),
                daemon,
                .. cluster.Daemons.Where(other => other.Role != "mon"),
            ],
        };
        Write(cluster);
        report($"mon.{name} added at {address} (epoch {added.Epoch}); starting it");
        var process = new DaemonProcess(cluster, daemon);
        process.Start();
        await Polling
            .UntilAsync(
                async () =>
                {
                    if (process.Pid is null)
                    {
                        throw new OperatorException(
                            $"mon.{name} ended as it started; it is in the map and has no vote: mend it and start it "
                                + $"(daemon start), or take it out (mon rm {name}). Its reason: {process.LastWords()}"
                        );
                    }

                    MonStatusReply status = await admin
                        .MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation)
                        .ConfigureAwait(false);
                    return status.Monitors.Any(monitor =>
                        monitor.Name == name && monitor.State is MonitorState.Follower or MonitorState.Leader
                    )
                        ? null
                        : $"mon.{name} does not become a voter; see "
                            + $"{Path.Combine(cluster.Folder, "log", daemon.Name + ".log")}";
                },
                s_patience,
                null,
                cancellation
            )
            .ConfigureAwait(false);
        return added;
    }

    /// <summary>Removes a monitor; one of a local cluster is stopped and its folder put aside.</summary>
    public static async Task<ChangeReply> RemoveAsync(
        ClusterFile cluster,
        AdminClient admin,
        string name,
        CancellationToken cancellation
    )
    {
        ChangeReply removed = await admin
            .MonRemoveAsync(new MonRemoveRequest { Name = name }, cancellationToken: cancellation)
            .ConfigureAwait(false);
        if (
            cluster.Daemons.FirstOrDefault(daemon => daemon.Host is null && daemon.Name == "mon." + name)
            is not { } entry
        )
        {
            return removed;
        }

        using IDisposable alone = await LocalLock
            .OfClusterAsync(
                cluster.Folder,
                () =>
                    Console.Error.WriteLine(
                        $"mon.{name} is removed; another command is at work on this cluster, waiting for it"
                    ),
                cancellation
            )
            .ConfigureAwait(false);
        cluster = ClusterFile.Find(cluster.Folder);

        // It ends by itself when the others no longer need its voice.
        var process = new DaemonProcess(cluster, entry);
        long start = Stopwatch.GetTimestamp();
        while (process.Pid is not null && Stopwatch.GetElapsedTime(start) < s_patience)
        {
            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }

        await process.StopAsync(TimeSpan.FromSeconds(5), cancellation).ConfigureAwait(false);
        process.Unit?.Disable();
        if (Directory.Exists(process.Folder))
        {
            string aside = Path.Combine(cluster.Folder, "removed");
            Directory.CreateDirectory(aside);
            Directory.Move(process.Folder, Path.Combine(aside, $"mon.{name}-{removed.Epoch}"));
        }

        Write(
            cluster with
            {
                Monitors = [.. cluster.Monitors.Where(monitor => monitor.Name != name)],
                Daemons = [.. cluster.Daemons.Where(daemon => daemon != entry)],
            }
        );
        return removed;
    }

    // What the daemons read at their next start; until then they know the monitors from the map.
    private static void Write(ClusterFile cluster)
    {
        cluster.Write();
        foreach (DaemonEntry daemon in cluster.Daemons.Where(daemon => daemon.Role != "mon"))
        {
            string folder = Path.Combine(cluster.Folder, daemon.Name);
            if (DaemonFile.Exists(folder))
            {
                (
                    DaemonFile.Read(folder, daemon.Role) with
                    {
                        Monitors = [.. cluster.Monitors.Select(monitor => monitor.Address)],
                    }
                ).Write(folder);
            }
        }
    }
}
