using System.Diagnostics;
using System.Globalization;
using Grpc.Core;
using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.Monitor.Status;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;
using Storage.S3;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.Local;

/// <summary>
/// Brings a local cluster up: makes what is missing, starts what does not run, waits until all is well. Every step may
/// be repeated, so an interrupted start is finished by the next one.
/// </summary>
public sealed class LocalCluster(LocalRequest request, StartLog log)
{
    private const string VolumePool = "volumes";
    private const string DemoUser = "demo";
    private const long DemoBytes = 4L << 30;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_settling = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(120);

    /// <summary>Creates the cluster if its folder has none, and starts its daemons. It waits for another <c>up</c> or
    /// <c>down</c> of the same cluster, and refuses a node's folder.</summary>
    public async Task UpAsync(CancellationToken cancellation)
    {
        if (NodeFile.TryRead(request.Folder) is not null)
        {
            throw new OperatorException($"{request.Folder} is a node's folder: 'storage node start' starts it.");
        }

        if (ClusterFile.TryRead(request.Folder) is null)
        {
            _ = Plan(); // what cannot be is refused before there is a folder
        }

        using IDisposable alone = await LocalLock
            .OfClusterAsync(
                request.Folder,
                () => log.Step("another up or down is at work on this cluster; waiting for it"),
                cancellation
            )
            .ConfigureAwait(false);
        ClusterFile? known = ClusterFile.TryRead(request.Folder);
        bool isNew = known is null;
        if (request.SingleProcess && known is not { SingleProcess: true })
        {
            // Made and registered as separate processes, then put together: one process cannot start before all of it
            // is there.
            await StartAsync(isNew, guide: false, cancellation).ConfigureAwait(false);
            await PutTogetherAsync(cancellation).ConfigureAwait(false);
        }

        await StartAsync(isNew, guide: true, cancellation).ConfigureAwait(false);
    }

    private async Task PutTogetherAsync(CancellationToken cancellation)
    {
        ClusterFile cluster = ClusterFile.TryRead(request.Folder)!;
        foreach (
            string[] roles in (string[][])
                [
                    ["nbd", "s3"],
                    ["osd"],
                    ["mon"],
                ]
        )
        {
            await Task.WhenAll(
                    cluster
                        .Daemons.Where(daemon => roles.Contains(daemon.Role))
                        .Select(daemon => new DaemonProcess(cluster, daemon).StopAsync(s_patience, cancellation))
                )
                .ConfigureAwait(false);
        }

        (cluster with { SingleProcess = true }).Write();
        log.Step("its daemons run in one process from now on");
    }

    private async Task StartAsync(bool asNew, bool guide, CancellationToken cancellation)
    {
        bool isNew = ClusterFile.TryRead(request.Folder) is null;
        ClusterFile cluster = isNew ? Create() : Existing();
        DaemonProcess[] processes = [.. cluster.Daemons.Select(daemon => new DaemonProcess(cluster, daemon))];
        int already = processes.Count(process => process.Pid is not null);
        if (already > 0)
        {
            log.Step($"{already} of {processes.Length} daemons run already");
        }

        // Stores are made while the monitors start; they need nothing from each other.
        // A rehearsal's hosts have made their own.
        bool isOwn = cluster.Daemons.All(daemon => daemon.Host is null);
        string[] lost = isOwn ? FormatMonitors(cluster, isNew) : [];
        foreach (string name in lost)
        {
            log.Step(
                $"{name} has lost its folder, and with it what it promised to the others: replace it with 'mon rm' "
                    + "and 'mon add'"
            );
        }

        processes = [.. processes.Where(process => !lost.Contains(process.Name))];
        Start(processes, "mon");
        Task<List<(int Id, Guid Uuid)>> stores = Task.Run(
            async () => isOwn ? await FormatOsdsAsync(cluster) : [],
            cancellation
        );
        FormatGateways(cluster);
        LocalPortals.Announce(cluster, request.Announced, log);

        using var admin = cluster.ConnectAdmin(
            new AdminClientOptions { ConnectTimeout = TimeSpan.FromSeconds(1), Timeout = TimeSpan.FromSeconds(15) }
        );
        await WaitAsync("monitors in quorum", processes, cancellation, async () =>
            {
                MonStatusReply status = await admin
                    .MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                return (
                    status.Leader.Length > 0 && status.Quorum.Count >= cluster.Monitors.Count - lost.Length,
                    $"{status.Quorum.Count} of {cluster.Monitors.Count}"
                );
            })
            .ConfigureAwait(false);

        foreach ((int id, Guid uuid) in await stores.ConfigureAwait(false))
        {
            await RegisterOsdAsync(cluster, admin, id, uuid, cancellation).ConfigureAwait(false);
        }

        string[] purged = await FindPurgedAsync(cluster, admin, cancellation).ConfigureAwait(false);
        foreach (string name in purged)
        {
            log.Step($"{name} was purged from the cluster and is not started");
        }

        processes = [.. processes.Where(process => !purged.Contains(process.Name))];
        Start(processes, "osd");
        Start(processes, "nbd");
        Start(processes, "s3");
        int osds = processes.Count(process => process.Daemon.Role == "osd");
        await WaitAsync("OSDs up", processes, cancellation, async () =>
            {
                StatusReply status = await admin
                    .StatusAsync(new StatusRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                return (status.Osds.Up >= osds, $"{status.Osds.Up} of {osds}");
            })
            .ConfigureAwait(false);

        // The index of S3 keeps copies, and as many as survive what the data survives.
        StripeLayout? layout = LocalClusterFile.Read(cluster.Folder).Redundancy is { } code
            ? StripeLayout.Parse(code)
            : null;
        int copies = Math.Min(osds, Math.Max(3, (layout?.ParityShards ?? 0) + 1));
        await UsualPools
            .CreateAsync(admin, (uint)copies, layout, isOwn ? "osd" : "host", cancellation)
            .ConfigureAwait(false);
        await WaitAsync("placement groups active and clean", processes, cancellation, async () =>
            {
                StatusReply status = await admin
                    .StatusAsync(new StatusRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                ulong clean = status
                    .PgStates.Where(state =>
                        state.State is "active+clean" or "active+clean+inconsistent"
                        || state.State.StartsWith("active+clean+scrubbing", StringComparison.Ordinal)
                    )
                    .Aggregate(0UL, (sum, state) => sum + state.Count);
                return (status.Pgs > 0 && clean == status.Pgs, $"{clean} of {status.Pgs}");
            })
            .ConfigureAwait(false);

        if (isOwn && await LocalSharePorts.TrySetAsync(cluster, admin, cancellation).ConfigureAwait(false) is { } why)
        {
            log.Step($"shares have no ports of their own until the next start: {why}");
        }

        S3Credentials keys = await CreateDemoAsync(cluster, cancellation).ConfigureAwait(false);
        await CreateOperatorAsync(cluster, admin, cancellation).ConfigureAwait(false);
        var health = new HealthReply();
        long since = Stopwatch.GetTimestamp();
        await WaitAsync("health", processes, cancellation, async () =>
            {
                health = await admin
                    .HealthAsync(new HealthRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);

                // Warnings may stay: a disk's read errors, or one copy of everything where there is one OSD. The
                // cluster is up all the same.
                bool isAsWanted =
                    health.Status == HealthStatus.Ok
                    || (osds == 1 && health.Checks.All(check => check.Is(HealthCodes.PoolNoRedundancy)));
                bool settled =
                    health.Checks.All(check =>
                        check.Severity != HealthStatus.Err
                        || check.Muted
                        || check.Is(HealthCodes.MirrorSplit, HealthCodes.DataLost, HealthCodes.BucketIndexLost)
                        || check.Is(HealthCodes.PgDamaged, HealthCodes.OsdScrubErrors)
                    )
                    && Stopwatch.GetElapsedTime(since) > s_settling;
                return (
                    isAsWanted || settled,
                    health.Checks.Count == 0
                        ? HealthNames.Of(health.Status)
                        : string.Join("; ", health.Checks.Select(check => check.Summary))
                );
            })
            .ConfigureAwait(false);
        await WaitForGatewaysAsync(cluster, processes, cancellation).ConfigureAwait(false);
        await WaitAsync("iSCSI and NVMe/TCP", processes, cancellation, async () =>
                (true, await LocalPortals.AwaitAsync(cluster, admin, cancellation).ConfigureAwait(false))
            )
            .ConfigureAwait(false);
        if (guide)
        {
            log.Write(
                GettingStarted.Write(
                    cluster,
                    keys,
                    asNew,
                    [.. health.Checks.Select(check => check.Summary)],
                    log.Elapsed
                )
            );
        }
    }

    private async Task CreateOperatorAsync(ClusterFile cluster, AdminClient admin, CancellationToken cancellation)
    {
        try
        {
            if (DashboardAccess.Kept(cluster) is null)
            {
                string password = await DashboardAccess.SetAsync(
                    admin,
                    DashboardAccess.FirstUser,
                    DashboardRoles.Admin,
                    cancellation
                );
                DashboardAccess.Keep(cluster, password);
                log.Step($"dashboard user {DashboardAccess.FirstUser}, password {password}");
            }
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.FailedPrecondition or StatusCode.Unimplemented)
        {
            log.Step($"the dashboard has no user yet: {e.Status.Detail}");
        }
    }

    private ClusterFile Create()
    {
        ClusterFile cluster = Plan();
        RefuseTakenPorts(cluster);
        new LocalClusterFile { Redundancy = request.Redundancy?.ToString(), OsdClasses = request.OsdClasses }.Write(
            cluster.Folder
        );
        cluster.Write();
        log.Step(
            $"new cluster {cluster.Fsid} in {request.Folder}: {cluster.Monitors.Count} monitors, "
                + $"{cluster.Daemons.Count(daemon => daemon.Role == "osd")} OSDs of {Amount.Bytes(cluster.OsdBytes)}"
        );
        return cluster;
    }

    private ClusterFile Plan()
    {
        int shards = request.Redundancy?.Shards ?? 0;
        int osds = request.Osds ?? request.OsdClasses?.Count ?? Math.Max(3, shards);
        if (osds > 0 && osds < shards)
        {
            throw new OperatorException(
                $"--redundancy {request.Redundancy} needs at least {shards} OSDs: leave --osds out, or name more."
            );
        }

        LocalPortals.CheckAnnounced(request.Announced, request.BlockGateways ?? 1);
        return LocalLayout.Plan(
            request.Folder,
            request.PortBase ?? PortLayout.DefaultPortBase,
            request.Monitors ?? 3,
            osds,
            request.OsdBytes ?? LocalLayout.OsdSize(request.Folder, osds),
            request.BlockGateways ?? 1
        ) with
        {
            FaultInjection = request.FaultInjection,
        };
    }

    private ClusterFile Existing()
    {
        ClusterFile cluster = ClusterFile.TryRead(request.Folder)!;
        int osds = cluster.Daemons.Count(daemon => daemon.Role == "osd");
        int gateways = cluster.Daemons.Count(daemon => daemon.Role == "nbd");
        LocalPortals.CheckAnnounced(request.Announced, gateways);
        var first = LocalClusterFile.Read(request.Folder);
        string? conflict =
            request.Monitors is { } monitors && monitors != cluster.Monitors.Count
                ? $"--mons {monitors}, but it has {cluster.Monitors.Count}"
            : request.Osds is { } wanted && wanted != osds ? $"--osds {wanted}, but it has {osds}"
            : request.BlockGateways is { } count && count != gateways ? $"--gateways {count}, but it has {gateways}"
            : request.Redundancy?.ToString() is { } code && code != first.Redundancy
                ? $"--redundancy {code}, but it was made with {first.Redundancy ?? "copies"}"
            : request.OsdClasses?.SequenceEqual(first.OsdClasses ?? []) == false
                ? "--classes, but its OSDs began with others ('storage crush set-device-class' changes them)"
            : request.PortBase is { } port && port != LocalLayout.BaseOf(cluster)
                ? $"--port-base {port}, but its is {LocalLayout.BaseOf(cluster)}"
            : null;
        return conflict is null
            ? cluster
            : throw new OperatorException(
                $"{request.Folder} holds a cluster already and cannot be changed this way: {conflict}. Leave the "
                    + "option out, or name another folder with --data."
            );
    }

    /// <summary>Finds out before anything is made whether another cluster has these ports.</summary>
    private static void RefuseTakenPorts(ClusterFile cluster)
    {
        foreach (
            string address in cluster
                .Daemons.Select(daemon => daemon.Address)
                .Concat(cluster.Monitors.Select(monitor => monitor.AdminAddress))
        )
        {
            NodeAddress parsed = AddressRules.Parse(address);
            try
            {
                using var probe = new System.Net.Sockets.TcpListener(
                    System.Net.IPAddress.Parse(parsed.Host),
                    parsed.Port
                );
                probe.Start();
            }
            catch (System.Net.Sockets.SocketException e)
            {
                throw new OperatorException(
                    $"port {parsed.Port} is not free ({e.Message}); choose others with --port-base.",
                    e
                );
            }
        }
    }

    /// <summary>Makes the folders of the founding monitors.</summary>
    /// <returns>Monitors that have run before and whose folders are gone: under their old ids they must not come
    /// back.</returns>
    private static string[] FormatMonitors(ClusterFile cluster, bool isNew)
    {
        var lost = new List<string>();
        Storage.Cluster.MonitorInfo[] all =
        [
            .. cluster.Monitors.Select(monitor => new Storage.Cluster.MonitorInfo(
                monitor.Id,
                monitor.Name,
                AddressRules.Parse(monitor.Address),
                AddressRules.Parse(monitor.AdminAddress)
            )),
        ];
        foreach (Storage.Cluster.MonitorInfo monitor in all)
        {
            string folder = Path.Combine(cluster.Folder, $"mon.{monitor.Name}");
            if (Monitor.MonitorStore.IsFormatted(folder))
            {
                continue;
            }

            if (!isNew && File.Exists(Path.Combine(cluster.Folder, "log", $"mon.{monitor.Name}.log")))
            {
                lost.Add("mon." + monitor.Name);
            }
            else
            {
                MonitorFolder.Format(folder, cluster.Fsid, monitor.Id, all);
            }
        }

        return [.. lost];
    }

    /// <summary>Makes the stores that are missing.</summary>
    /// <returns>The OSDs to be registered: those that were just made, and those of which a start before did not get
    /// that far.</returns>
    private static async Task<List<(int Id, Guid Uuid)>> FormatOsdsAsync(ClusterFile cluster)
    {
        var made = new List<(int, Guid)>();
        DaemonEntry[] osds = [.. cluster.Daemons.Where(daemon => daemon.Role == "osd")];
        await Parallel
            .ForAsync(0, osds.Length, async (id, _) =>
            {
                string folder = Path.Combine(cluster.Folder, osds[id].Name);
                if (DaemonFile.Exists(folder))
                {
                    return;
                }

                if (Directory.Exists(folder))
                {
                    Directory.Delete(folder, recursive: true); // a start before was cut off in the middle of making it
                }

                // Derived, so that a second try registers the same OSD and not another one.
                Guid uuid = OsdUuid(cluster.Fsid, id);
                await OsdFolder
                    .FormatAsync(
                        folder,
                        cluster.OsdBytes,
                        uuid,
                        new DaemonFile
                        {
                            Role = "osd",
                            Fsid = cluster.Fsid,
                            Id = id,
                            Listen = osds[id].Address,
                            Monitors = [.. cluster.Monitors.Select(monitor => monitor.Address)],
                        }
                    )
                    .ConfigureAwait(false);
            })
            .ConfigureAwait(false);
        for (int id = 0; id < osds.Length; id++)
        {
            // One that has run was in the map; if it is not any more, somebody took it out.
            if (!File.Exists(new DaemonProcess(cluster, osds[id]).LogFile))
            {
                made.Add((id, OsdUuid(cluster.Fsid, id)));
            }
        }

        return made;
    }

    private static Guid OsdUuid(Guid fsid, int id)
    {
        Span<byte> seed = stackalloc byte[20];
        fsid.TryWriteBytes(seed);
        BitConverter.TryWriteBytes(seed[16..], id);
        return new Guid(System.Security.Cryptography.SHA256.HashData(seed).AsSpan(0, 16));
    }

    private static async Task RegisterOsdAsync(
        ClusterFile cluster,
        AdminClient admin,
        int id,
        Guid uuid,
        CancellationToken cancellation
    )
    {
        var create = new OsdCreateRequest
        {
            Uuid = uuid.ToString(),
            Osd = id,
            CrushWeight = OsdFolder.WeightOf(cluster.OsdBytes),
            DeviceClass = LocalClusterFile.Read(cluster.Folder).OsdClasses?.ElementAtOrDefault(id) ?? "ssd",
        };
        create.Location.Add("root", "default");
        create.Location.Add("host", "localhost");
        await admin.OsdCreateAsync(create, cancellationToken: cancellation).ConfigureAwait(false);
    }

    private static void FormatGateways(ClusterFile cluster)
    {
        foreach (DaemonEntry daemon in cluster.Daemons.Where(daemon => daemon is { Host: null, Role: "nbd" or "s3" }))
        {
            string folder = Path.Combine(cluster.Folder, daemon.Name);
            if (!DaemonFile.Exists(folder))
            {
                GatewayFolder.Format(folder, daemon.Role, cluster, daemon.Address);
            }
        }
    }

    private static void Start(DaemonProcess[] processes, string role)
    {
        foreach (DaemonProcess process in processes.Where(process => process.Daemon.Role == role))
        {
            process.Start();
        }
    }

    /// <summary>The volume and the S3 user to try things with.</summary>
    private async Task<S3Credentials> CreateDemoAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        if (S3Credentials.TryRead(cluster.Folder) is { } known)
        {
            return known;
        }

        ClientSession session = await ClientSession
            .OpenAsync(cluster, failure => throw new InvalidOperationException("the event loop ended", failure))
            .ConfigureAwait(false);
        await using (session.ConfigureAwait(false))
        {
            var volumes = new VolumeStore(session.Client, TimeProvider.System, ClientSession.NewRandom());
            try
            {
                await volumes
                    .CreateAsync(
                        new VolumeName(VolumePool, GettingStarted.DemoVolume),
                        DemoBytes,
                        cancellation: cancellation
                    )
                    .ConfigureAwait(false);
                log.Step($"volume {GettingStarted.DemoVolume}: {Amount.Bytes(DemoBytes)}, thin");
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.Exists)
            {
                // A start before made it.
            }

            var users = new UserStore(session.Client, new S3Options(), TimeProvider.System);
            S3User user = await users.FindAsync(DemoUser, cancellation).ConfigureAwait(false)
                ?? await users.CreateAsync(DemoUser, "Demo user", "", "", cancellation).ConfigureAwait(false);
            var keys = new S3Credentials(user.FullId, user.Keys[0].AccessKey, user.Keys[0].SecretKey);
            keys.Write(cluster.Folder);
            log.Step($"S3 user {user.FullId}");
            return keys;
        }
    }

    private async Task WaitForGatewaysAsync(
        ClusterFile cluster,
        DaemonProcess[] processes,
        CancellationToken cancellation
    )
    {
        foreach (DaemonEntry daemon in cluster.Daemons.Where(daemon => daemon.Role is "nbd" or "s3"))
        {
            NodeAddress address = AddressRules.Parse(daemon.Address);
            await WaitAsync($"{daemon.Role} gateway", processes, cancellation, async () =>
                {
                    using var probe = new System.Net.Sockets.TcpClient();
                    try
                    {
                        await probe.ConnectAsync(address.Host, address.Port, cancellation).ConfigureAwait(false);
                        return (true, $"on {address}");
                    }
                    catch (System.Net.Sockets.SocketException e)
                    {
                        return (false, e.Message);
                    }
                })
                .ConfigureAwait(false);
        }
    }

    /// <summary>Waits for a condition while the daemons live.</summary>
#pragma warning disable CA1068 // a function reads best as the last argument
    private async Task WaitAsync(
        string what,
        DaemonProcess[] processes,
        CancellationToken cancellation,
        Func<Task<(bool Done, string Progress)>> check
    )
#pragma warning restore CA1068
    {
        long newsAt = Stopwatch.GetTimestamp();
        var news = new HashSet<string>();
        for (int round = 1; ; round++)
        {
            string progress;
            try
            {
                (bool done, progress) = await check().ConfigureAwait(false);
                if (done)
                {
                    log.Step($"{what}: {progress}");
                    return;
                }
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
            {
                progress = "no monitor answers yet";
            }

            log.Wait($"{what}: {progress}");

            DaemonProcess? dead =
                round % 10 == 0 ? processes.FirstOrDefault(process => process.WasStarted && process.Pid is null) : null;
            if (dead is not null)
            {
                throw new OperatorException($"{dead.Name} ended while waiting for {what}: {dead.LastWords()}");
            }

            if (news.Add(progress))
            {
                newsAt = Stopwatch.GetTimestamp(); // many daemons on a small machine take their time
            }
            else if (Stopwatch.GetElapsedTime(newsAt) > s_patience)
            {
                throw new OperatorException(
                    $"gave up waiting for {what}, of which there was nothing new for {s_patience.TotalSeconds:0} s: "
                        + $"{progress}. The daemons' logs are in {Path.Combine(request.Folder, "log")}."
                );
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>OSDs that have a folder here and are no longer in the map.</summary>
    private static async Task<string[]> FindPurgedAsync(
        ClusterFile cluster,
        AdminClient admin,
        CancellationToken cancellation
    )
    {
        OsdDumpReply dump = await admin
            .OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation)
            .ConfigureAwait(false);
        return
        [
            .. cluster
                .Daemons.Where(daemon => daemon.Role == "osd" && dump.Osds.All(osd => daemon.Name != $"osd.{osd.Id}"))
                .Select(daemon => daemon.Name),
        ];
    }
}
