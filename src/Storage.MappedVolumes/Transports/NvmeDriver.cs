using System.Diagnostics;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Hosting.Configuration;
using Storage.Services;

namespace Storage.MappedVolumes.Transports;

/// <summary>Maps by NVMe/TCP: allows this machine on the volume's target, and connects it to every gateway. No process
/// stays, because the kernel reconnects and fails over by itself.</summary>
internal sealed class NvmeDriver(IKernelNvme host, IMapCluster cluster, Action<string> warn) : IMapDriver
{
    // Requests wait for as long as no gateway answers, and a silent gateway is given up after 5 s.
    private const string Timeouts = "ctrl_loss_tmo=-1,reconnect_delay=2,keep_alive_tmo=5";
    private static readonly TimeSpan s_untilDisk = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);

    public MapTransport Transport => MapTransport.Nvme;

    public string? WhyNotUsable(bool hasPassphrase) =>
        hasPassphrase
            ? "gateways would decrypt the volume, so they need its key and this machine needs none"
            : host.WhyNotUsable();

    public DiskHealth Inspect(MapFolder map)
    {
        if (Find(map) is not { Disk: { } disk, Controllers: var paths })
        {
            return new DiskHealth(null, MapState.Absent);
        }

        int down = paths.Count(path => !path.IsLive);
        return new DiskHealth(
            disk,
            down < paths.Count ? MapState.Live : MapState.Waiting,
            down == 0 ? null : $"{down} of {paths.Count} paths are down; 'storage gateway ls' shows the gateways"
        );
    }

    public async Task ConnectAsync(MapFolder map, CancellationToken cancellation)
    {
        (string nqn, Guid id) = host.Identity;
        BlockTarget target = await AllowAsync(map, nqn, cancellation);
        AllowedHost allowed = target.Hosts.Single(one => one.Name == nqn);
        string options =
            $"transport=tcp,nqn={target.Name},hostnqn={nqn},hostid={id},{Timeouts}"
            + (allowed.HasSecret ? $",dhchap_secret={allowed.Secret}" : "")
            + (allowed.HasTargetSecret ? $",dhchap_ctrl_secret={allowed.TargetSecret}" : "");
        List<string> failures = await Task.Run(() => ConnectPaths(target, options), CancellationToken.None);
        if (host.Find(target.Name) is null)
        {
            throw new MapException(
                MapProblem.Unreachable,
                failures is []
                    ? "no gateway serves NVMe/TCP; 'storage gateway ls' shows the gateways"
                    : $"{string.Join("; ", failures)}. The gateway's log and 'dmesg' say more"
            );
        }

        failures.ForEach(failure => warn($"{failure}; map the volume again to add this path"));
        await WaitForDiskAsync(target.Name, cancellation);

        // The host may be left from a map before a crash, so unmapping removes it whoever has added it.
        map.Status = map.Status with { AddedHost = nqn };
        if (ClusterFile.TryRead(map.Record.ClusterFolder) is { HasIdentity: true })
        {
            warn(
                $"NVMe/TCP carries the data of volume {map.Record.Volume} unencrypted"
                    + $"{(allowed.HasSecret ? "" : ", and this machine does not prove who it is")}; --via nbd uses TLS"
            );
        }
    }

    public void Rescan(MapFolder map)
    {
        foreach (KernelNvmeController path in Find(map)?.Controllers.Where(path => path.IsLive) ?? [])
        {
            host.Trigger(path, "rescan_controller");
        }
    }

    public async Task DisconnectAsync(MapFolder map, CancellationToken cancellation)
    {
        foreach (KernelNvmeController path in Find(map)?.Controllers ?? [])
        {
            await Task.Run(() => host.Trigger(path, "delete_controller"), CancellationToken.None);
        }

        if (map.Status.AddedHost is not { } nqn)
        {
            return;
        }

        var request = new RemoveTargetRequest { Volume = map.Record.Identifier, Hosts = { nqn } };
        try
        {
            await cluster.CallAsync(
                map.Record.ClusterFolder,
                services => services.Targets.RemoveAsync(request, Caller.Self, cancellation),
                cancellation
            );
        }
        catch (Exception e)
            when (e
                    is ServiceException { Code: ErrorCode.NotFound }
                        or VolumeException { Problem: VolumeProblem.NotFound }
            )
        {
            // The host was never added, or somebody has removed it.
        }
        catch (Exception e) when (Failures.Describe(e) is { } reason)
        {
            warn(
                $"the target still allows this machine: {reason.TrimEnd('.')}. Run 'storage target rm "
                    + $"{map.Record.Identifier} --host {nqn}' later"
            );
        }
    }

    private NvmeSubsystem? Find(MapFolder map) => map.Status.Subsystem is { } nqn ? host.Find(nqn) : null;

    // The notes come before the steps that they undo, so a map that is cut off can be removed whole.
    private async Task<BlockTarget> AllowAsync(MapFolder map, string nqn, CancellationToken cancellation)
    {
        MapRecord record = map.Record;
        string subsystem = new Volumes.TargetId(record.Uuid, record.SnapshotId).NameFor(Volumes.TargetProtocol.Nvme);
        MapStatus before = map.Status;
        if (before.Subsystem is null && host.Find(subsystem) is { } foreign)
        {
            throw new MapException(
                MapProblem.Conflict,
                $"volume {record.Volume} was connected by hand as /dev/{foreign.Disk}; use that, or run 'nvme "
                    + $"disconnect -n {subsystem}' first."
            );
        }

        try
        {
            // A host that is allowed already keeps its keys, and stays if this map fails.
            AllowedHost? known = await FindHostAsync(record, nqn, cancellation);
            if (known is { Tls: true })
            {
                throw new MapException(
                    MapProblem.NotSupported,
                    "the target wants TLS of this host, which maps do not offer"
                );
            }

            map.Status = before with { Subsystem = subsystem, AddedHost = known is null ? nqn : before.AddedHost };
            var request = new AddTargetRequest
            {
                Volume = record.Identifier,
                Protocol = "nvme",
                Hosts = { nqn },
                BlockSize = record.BlockSize,
                ReadOnly = record.ReadOnly,
                Authenticate = known is null && host.CanAuthenticate,
            };
            return await cluster.CallAsync(
                record.ClusterFolder,
                services => services.Targets.AddAsync(request, Caller.Self, cancellation),
                cancellation
            );
        }
        catch (Exception e) when (e is ServiceException or VolumeException or UnauthorizedAccessException)
        {
            map.Status = before; // refused, so there is nothing to undo
            throw new MapException(MapProblem.NotSupported, e.Message);
        }
    }

    private async Task<AllowedHost?> FindHostAsync(MapRecord record, string nqn, CancellationToken cancellation)
    {
        var request = new GetTargetRequest { Volume = record.Identifier };
        try
        {
            BlockTarget target = await cluster.CallAsync(
                record.ClusterFolder,
                services => services.Targets.GetAsync(request, Caller.Self, cancellation),
                cancellation
            );
            return target.Hosts.FirstOrDefault(allowed => allowed.Name == nqn);
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotFound)
        {
            return null; // the volume has no target yet
        }
    }

    // Returns why paths could not be connected.
    private List<string> ConnectPaths(BlockTarget target, string options)
    {
        List<string> failures = [];
        foreach (TargetPath path in target.Paths.OrderByDescending(path => path.Optimized))
        {
            NodeAddress portal = AddressRules.Parse(path.Address);
            string address = $"traddr={portal.Host},trsvcid={portal.Port}";
            IReadOnlyList<KernelNvmeController> known = host.Find(target.Name)?.Controllers ?? [];
            if (known.Any(one => $"{one.Address},".StartsWith($"{address},", StringComparison.Ordinal)))
            {
                continue;
            }

            try
            {
                if (!path.Up || (known.Count > 0 && !host.HasMultipath))
                {
                    failures.Add($"{path.Address}: {(path.Up ? "nvme_core.multipath is off" : "its gateway is down")}");
                }
                else
                {
                    host.Connect($"{options},{address}");
                }
            }
            catch (IOException e)
            {
                failures.Add($"{path.Address}: {e.Message}");
            }
        }

        return failures;
    }

    private async Task WaitForDiskAsync(string subsystem, CancellationToken cancellation)
    {
        for (long began = Stopwatch.GetTimestamp(); host.Find(subsystem)?.Disk is null; )
        {
            if (Stopwatch.GetElapsedTime(began) > s_untilDisk)
            {
                throw new MapException(MapProblem.Unreachable, "the kernel has found no namespace; 'dmesg' says more");
            }

            await Task.Delay(s_poll, cancellation);
        }
    }
}
