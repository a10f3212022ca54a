using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.Nodes.Processes;
using Storage.Reactor.Files;

namespace Storage.Nodes;

/// <summary>The daemons of this machine, as its <c>cluster.json</c> lists them.</summary>
/// <param name="folder">The cluster's folder.</param>
/// <param name="report">Told each step.</param>
public sealed class NodeDaemons(string folder, Action<string> report)
{
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
    private static readonly string[] s_order = ["mon", "osd", "nbd", "s3"];

    internal ClusterFile Cluster => ClusterFile.Find(folder);

    /// <summary>In the order in which they start.</summary>
    internal DaemonProcess[] All
    {
        get
        {
            ClusterFile cluster = Cluster;
            return
            [
                .. cluster
                    .Daemons.Where(daemon => daemon.Host is null)
                    .OrderBy(daemon => Array.IndexOf(s_order, daemon.Role))
                    .Select(daemon => new DaemonProcess(cluster, daemon)),
            ];
        }
    }

    internal DaemonProcess? Find(string name) => All.FirstOrDefault(process => process.Name == name);

    /// <summary>Keeps other commands from changing the node.</summary>
    public Task<IDisposable> HoldAsync(CancellationToken cancellation) =>
        LocalLock.OfClusterAsync(
            folder,
            () => report("another command is at work on this node; waiting for it"),
            cancellation
        );

    /// <summary>Makes a daemon's folder, unless it is there.</summary>
    internal string MakeFolder(string name) =>
        Directory.CreateDirectory(Path.Combine(folder, name), OwnerOnly).FullName;

    /// <summary>Lists a daemon, in place of one of that name.</summary>
    internal DaemonProcess Enter(string name, NodeAddress address)
    {
        var entry = new DaemonEntry(name, name.Split('.')[0], address.ToString());
        return new DaemonProcess(
            Cluster.Change(file =>
                file with
                {
                    Daemons = [.. file.Daemons.Where(daemon => daemon.Name != name), entry],
                }
            ),
            entry
        );
    }

    /// <summary>Stops a daemon for good. Its folder goes to <c>removed</c>.</summary>
    /// <returns>Where that is now; null if it had none.</returns>
    internal async Task<string?> RetireAsync(string name, CancellationToken cancellation)
    {
        if (Find(name) is { } process)
        {
            await process.StopAsync(cancellation);
            process.Unit?.Disable();
            if (!OsdDisk.GiveUp(process.Folder))
            {
                report(
                    $"the old disk of {name} hangs or is in use; the kernel frees it when that ends, or it is pulled"
                );
            }

            OsdDisk.Detach(process.Folder);
            Cluster.Change(file => file with { Daemons = [.. file.Daemons.Where(daemon => daemon.Name != name)] });
        }

        if (!Directory.Exists(Path.Combine(folder, name)))
        {
            return null;
        }

        string aside = Path.Combine(MakeFolder("removed"), $"{name}-{DateTime.UtcNow:yyyyMMdd-HHmmss-fff}");
        Directory.Move(Path.Combine(folder, name), aside);
        WholeFile.SyncFolder(folder);
        return aside;
    }

    /// <summary>Gives a node its gateways, and all its daemons its address for their next start.</summary>
    internal void Settle(NodeFile node)
    {
        SystemdUnit.DisableStrays(Cluster);
        foreach (
            (string role, int offset) in ((string, int)[])[("nbd", PortLayout.NbdOffset), ("s3", PortLayout.S3Offset)]
        )
        {
            if (MakeFolder(role + ".0") is var gateway && !DaemonFile.Exists(gateway))
            {
                GatewayFolder.Format(gateway, role, Cluster, node.At(offset).ToString());
            }

            Enter(role + ".0", node.At(offset));
        }

        foreach (DaemonProcess process in All)
        {
            NodeAddress told = AddressRules.Parse(process.Daemon.Address) with { Host = node.Address };
            Enter(process.Name, told);
            if (DaemonFile.Exists(process.Folder))
            {
                NodeAddress listen = process.Daemon.Role == "osd" ? told : told with { Host = node.Bind };
                (DaemonFile.Read(process.Folder, process.Daemon.Role) with { Listen = listen.ToString() }).Write(
                    process.Folder
                );
            }
        }
    }

    /// <summary>Starts those that do not run; one that fails keeps no other from it.</summary>
    /// <exception cref="OperatorException">Some did not start.</exception>
    internal Task StartAsync(CancellationToken cancellation, params string[] roles) =>
        StartAsync([.. All.Where(process => roles.Length == 0 || roles.Contains(process.Daemon.Role))], cancellation);

    /// <inheritdoc cref="StartAsync(CancellationToken, string[])"/>
    internal async Task StartAsync(DaemonProcess[] processes, CancellationToken cancellation)
    {
        DaemonProcess[] due = [.. processes.Where(process => process.Pid is null)];
        if (due.Length > 0 && NodeFile.TryRead(folder) is { } node && ListenAddresses.IsMissing(node.Bind))
        {
            report(
                $"this machine does not have the address {node.Bind}, so its daemons wait for it. If the address has "
                    + "changed, run 'storage join --address NEW'. "
                    + NodeNetwork.ReaddressAdvice
            );
        }

        var monitorsTried = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        if (!due.Any(process => process.Daemon.Role == "mon"))
        {
            monitorsTried.SetResult();
        }

        await DaemonProcess.ForEachAsync(due, StartOneAsync, cancellation);

        async Task StartOneAsync(DaemonProcess process, CancellationToken ending)
        {
            try
            {
                // An encrypted OSD needs its key, and this node's monitor may be the one that the quorum lacks.
                await (OsdKeys.IsMarked(process.Folder) ? monitorsTried.Task : Task.CompletedTask);

                // After a power cut each OSD's mount takes some 20 seconds, which they spend side by side.
                bool isReady = await (
                    process.Daemon.Role == "osd"
                        ? Task.Run(() => process.StartAsync(ending), ending)
                        : process.StartAsync(ending)
                );
                report($"{process.Name} {(isReady ? "runs" : "is starting")} at {process.Daemon.Address}");
            }
            finally
            {
                if (process.Daemon.Role == "mon")
                {
                    monitorsTried.TrySetResult();
                }
            }
        }
    }

    /// <summary>Stops them, each while what it needs is there. The OSDs' disks may be taken out afterwards.</summary>
    public async Task StopAsync(CancellationToken cancellation, params string[] roles)
    {
        foreach (string role in roles.Length > 0 ? roles : s_order.Reverse())
        {
            await DaemonProcess.ForEachAsync(
                [.. All.Where(process => process.Daemon.Role == role)],
                async (process, ending) =>
                {
                    await process.StopAsync(ending);
                    try
                    {
                        // If the monitors have lost the disk key, an open container is the only way to the data.
                        OsdDisk.Detach(process.Folder, locks: false);
                    }
                    catch (OperatorException e)
                    {
                        report($"the disk of {process.Name} stays in use: {e.Message}");
                    }
                },
                cancellation
            );
        }
    }
}
