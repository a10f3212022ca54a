using System.Diagnostics;
using System.Net;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.MappedVolumes.Servers;
using Storage.Services;

namespace Storage.MappedVolumes.Shares;

/// <summary>
/// Mounts shares on this machine, each through a relay that is recorded and restarted as the server of a map is. Like
/// <see cref="VolumeMapper"/> it keeps nothing in memory, and a call that was cut off may be repeated.
/// </summary>
/// <remarks>A share has one mount on a machine. Linux recognizes a server under a second port, and sends the second
/// mount's calls over the first one's connection. So two relays could not end independently.</remarks>
public sealed class ShareMounter
{
    // Below 1024 no gateway listens, and usually no user can take the port while its relay restarts. The kernel's
    // own connections come from 665 on, and the usual services lie outside of this range.
    private const int FirstPort = 225,
        LastPort = 388;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_longestSync = TimeSpan.FromMinutes(1);

    private readonly MapperOptions _options;
    private readonly IMapCluster _cluster;
    private readonly INfsKernel _kernel;
    private readonly IRelays _relays;
    private readonly MapRegistry _registry;

    internal ShareMounter(MapperOptions options, string root, IMapCluster cluster, INfsKernel kernel, IRelays relays)
    {
        (_options, _cluster, _kernel, _relays) = (options, cluster, kernel, relays);
        _registry = new MapRegistry(root, options.Folder, options.Warn);
    }

    /// <summary>How long the kernel may take to let go of a share that was unmounted.</summary>
    internal TimeSpan SettleTime { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long a share may take to answer before it is mounted; a failover fits in.</summary>
    internal TimeSpan AnswerTime { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Creates the mounter of this machine.</summary>
    /// <exception cref="MapException">The process is not root's.</exception>
    public static ShareMounter OfThisMachine(MapperOptions options) =>
        Environment.IsPrivilegedProcess
            ? new(options, "/", new MapCluster(options.Warn), new NfsKernel(), new Relays(options.NewLauncher()))
            : throw new MapException(MapProblem.Invalid, "only root may mount shares or list the mounts: use sudo.");

    /// <summary>Mounts a share. If it is mounted at that path already, this starts its relay if need be.</summary>
    public async Task<MountedShare> MountAsync(ShareMountRequest request, CancellationToken cancellation)
    {
        if (request.IsPersistent && !_registry.IsDefault)
        {
            throw new MapException(
                MapProblem.Invalid,
                $"only the mounts in {MapRegistry.DefaultFolder} can be persistent: unset STORAGE_MAPS."
            );
        }

        RequireKernel();
        string path = Resolve(request.Path)
            ?? throw new MapException(MapProblem.Invalid, $"{request.Path} has to lie in a folder that exists.");
        string folder = Path.GetFullPath(request.ClusterFolder);

        // A mount that exists needs no cluster.
        (string name, Guid uuid) =
            _registry.ListMounts().Find(map => IsNamed(map.Record, request.Share) && IsMountedAt(map, path))
                is { Record: var known }
            && known.ClusterFolder == folder
                ? (known.Volume, known.Uuid)
                : await FindAsync(folder, request.Share, request.IsReadOnly, cancellation);
        string node = request.NodeName ?? Dns.GetHostName() + MapMaker.MachineSuffix();
        var wanted = new MapRecord
        {
            Version = MapRecord.MountVersion,
            ClusterFolder = folder,
            Volume = name,
            Uuid = uuid,
            ReadOnly = request.IsReadOnly,
            BlockSize = 512,
            NodeNames = [string.Concat(node.Take(byte.MaxValue).Select(c => c is >= ' ' and <= '~' ? c : '?'))],
            Mount = new MountRecord(path, request.Flags, request.Options),
        };
        using IDisposable alone = await _registry.HoldAsync(wanted.Key, cancellation);
        MapFolder map = await EnsureAsync(wanted, cancellation);
        if (request.IsPersistent)
        {
            _registry.Persist(wanted);
        }

        if (_kernel.IsOpenToUsers(map.Record.Mount!.Port))
        {
            _options.Warn(
                $"any user of this machine may take port {map.Record.Mount.Port} while the relay of share {name} "
                    + "restarts, and would get what is written then: "
                    + $"'sysctl net.ipv4.ip_unprivileged_port_start={LastPort + 1}' prevents that"
            );
        }

        _options.ActivateBootUnit(_registry, request.IsPersistent);
        return Describe(map);
    }

    /// <summary>Unmounts a share, ends its relay, and ends its persistence. This needs no monitor.</summary>
    /// <param name="shareOrPath">The share as <see cref="List"/> names it, <c>id:UUID</c>, or the mount point.</param>
    /// <param name="force">Also if it is in use or does not answer. Its users lose what is not written yet.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The mount as it was; null if there was none.</returns>
    public async Task<MountedShare?> UnmountAsync(string shareOrPath, bool force, CancellationToken cancellation)
    {
        if (FindRecord(shareOrPath) is not { } record)
        {
            return null;
        }

        using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
        MapFolder? map = _registry.Find(record.Key);
        MountedShare before = map is null ? DescribeAbsent(record) : Describe(map);
        if (map is not null)
        {
            await ReleaseAsync(map, force, cancellation);
        }

        _registry.StopPersisting(record.Key);
        return before;
    }

    /// <summary>The mounts of this machine, and the persistent ones that are absent, by name.</summary>
    public IReadOnlyList<MountedShare> List() =>
        [
            .. AllRecords()
                .Select(record => _registry.Find(record.Key) is { } map ? Describe(map) : DescribeAbsent(record))
                .OrderBy(mount => mount.Name.ToString(), StringComparer.Ordinal),
        ];

    /// <summary>A share's mount; null if it has no relay here. This asks neither the cluster nor the mount.</summary>
    public MountedShare? Find(Guid uuid) =>
        _registry.Find(MapRecord.KeyOfMount(uuid)) is { } map ? Describe(map) : null;

    /// <summary>Mounts the persistent shares, and starts the relays that other mounts have lost.</summary>
    /// <param name="patience">How long to try again while a cluster does not answer.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>A message for each mount that has failed.</returns>
    public Task<IReadOnlyList<string>> RestoreAsync(TimeSpan patience, CancellationToken cancellation) =>
        BootRestore.RunAsync(AllRecords(), RestoreOneAsync, patience, cancellation);

    /// <summary>Unmounts all shares for a shutdown, by force if need be. Persistent ones stay persistent.</summary>
    /// <returns>A message for each mount that has failed.</returns>
    public Task<IReadOnlyList<string>> ReleaseAllAsync(CancellationToken cancellation) =>
        VolumeMapper.ForEachAsync(_registry.ListMounts().Select(map => map.Record), async record =>
        {
            using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
            if (_registry.Find(record.Key) is not { } map)
            {
                return;
            }

            using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            patience.CancelAfter(s_longestSync);
            try
            {
                await ReleaseAsync(map, force: false, patience.Token);
            }
            catch (Exception e) when (e is MapException or OperationCanceledException)
            {
                _options.Warn($"share {record.Volume} is in use or does not answer, and is unmounted by force");
                await Task.WhenAny(_kernel.SyncAsync(), Task.Delay(Timeout.Infinite, patience.Token));
                await ReleaseAsync(map, force: true, cancellation);
            }
        });

    private static bool IsNamed(MapRecord record, string text) =>
        record.Identifier == text || record.Volume == text || record.Volume == $"{VolumeName.DefaultPool}/{text}";

    private static MapException InUse(MapFolder map, string how, string advice) =>
        new(MapProblem.InUse, $"share {map.Record.Volume} is {how}. {advice}");

    private void RequireKernel()
    {
        if (_kernel.WhyNotUsable() is { } reason)
        {
            throw new MapException(
                MapProblem.NotSupported,
                $"this machine cannot mount shares, because its kernel has no client for NFS 4.2: {reason}. A "
                    + "container needs the module loaded on the host."
            );
        }
    }

    // Following a mount point would wait for as long as its share does not answer.
    private string? Resolve(string path)
    {
        if (path.Length == 0)
        {
            return null;
        }

        string full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        return MountAt(full) is null ? _kernel.Resolve(full) : full;
    }

    private RelayMount? MountAt(string path) => _kernel.ListMounts().FindLast(mount => mount.Path == path);

    private bool IsMountedAt(MapFolder map, string path) => MountAt(path)?.RelayPort == map.Record.Mount!.Port;

    private Task<(string Name, Guid Uuid)> FindAsync(
        string folder,
        string text,
        bool isReadOnly,
        CancellationToken cancellation
    ) =>
        _cluster.CallAsync(
            folder,
            async services =>
            {
                ServiceContext context = services.Context;
                Share share = await services.Shares.GetAsync(new() { Volume = text }, Caller.Self, cancellation);
                var name = VolumeName.Parse(share.FullName);
                var own = new Caller(context.Client.Identity ?? Caller.Self.Principal);
                Access needed = isReadOnly ? Access.Read : Access.All;
                await context.Rights.RequireAsync(own, name.Pool, name.Namespace, needed, cancellation);
                if (share.State == "no_port")
                {
                    // A clone or a restored share gets its record, which admits no network.
                    VolumeInfo info = await context.Store.GetAsync(name, cancellation);
                    await context.Store.Shares.ServeAsync(info, 0, rules => rules, cancellation);
                }
                else if (share.State is not ("served" or "unserved"))
                {
                    throw new MapException(MapProblem.Refused, $"share {name} cannot be mounted: {share.Notice}.");
                }

                return share.Hosts.Count > 0
                    ? (share.FullName, Guid.Parse(share.Uuid))
                    : throw new MapException(
                        MapProblem.Unreachable,
                        $"no block gateway is up to serve share {name}: see 'storage gateway ls'."
                    );
            },
            cancellation
        );

    // What fails leaves no relay behind, unless the kernel needs it.
    private async Task<MapFolder> EnsureAsync(MapRecord wanted, CancellationToken cancellation)
    {
        string path = wanted.Mount!.Path;
        MapFolder? map = _registry.Find(wanted.Key);
        if (map is not null && !_kernel.IsUsed(map.Record.Mount!.Port))
        {
            await RemoveAsync(map, cancellation);
            map = null;
        }

        if (map is { Record: var has } && (has.Mount!.Path != path || has.ReadOnly != wanted.ReadOnly))
        {
            throw new MapException(
                MapProblem.Conflict,
                $"share {has.Volume} is mounted at {has.Mount.Path} {(has.ReadOnly ? "read-only" : "for writing")}: "
                    + "unmount it first, or show it at a second place with 'mount --bind'."
            );
        }

        if (MountAt(path) is not null && (map is null || !IsMountedAt(map, path)))
        {
            throw new MapException(MapProblem.Conflict, $"something else is mounted at {path}: unmount that first.");
        }

        map ??= await CreateAsync(wanted, cancellation);
        int port = map.Record.Mount!.Port;
        try
        {
            await _relays.StartAsync(map, cancellation);
            if (!IsMountedAt(map, path))
            {
                await AwaitAnswerAsync(map, cancellation);
                await _kernel.MountAsync(wanted.Mount with { Port = port }, wanted.ReadOnly);
            }

            return map;
        }
        catch when (!_kernel.IsUsed(port))
        {
            await RemoveAsync(map, CancellationToken.None);
            throw;
        }
    }

    private async Task<MapFolder> CreateAsync(MapRecord record, CancellationToken cancellation)
    {
        using IDisposable alone = await _registry.HoldAsync("ports", cancellation);
        int port = Enumerable
            .Range(FirstPort, LastPort - FirstPort + 1)
            .Except(_registry.ListMounts().Select(other => other.Record.Mount!.Port))
            .FirstOrDefault(one => !_kernel.IsUsed(one) && _kernel.IsFree(one));
        return port == 0
            ? throw new MapException(
                MapProblem.NotSupported,
                $"each mounted share needs one of the ports {FirstPort} to {LastPort} of 127.0.0.1, and none is free."
            )
            : _registry.Create(
                record with
                {
                    Cookie = Hosting.ClientSession.RandomId(),
                    Mount = record.Mount! with { Port = port },
                },
                null
            );
    }

    // A hard mount of a share that no gateway can open would wait for ever, and say nothing.
    private async Task AwaitAnswerAsync(MapFolder map, CancellationToken cancellation)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(AnswerTime);
        try
        {
            await _kernel.PingAsync(map.Record.Mount!.Port, patience.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new MapException(
                MapProblem.Unreachable,
                $"share {map.Record.Volume} does not answer: "
                    + (
                        map.Status.Trouble
                        ?? "'storage health' says why; an encrypted one needs its key at the gateways"
                    )
                    + "."
            );
        }
    }

    // The relay outlives every use: without it, the kernel could never write its cache back.
    private async Task ReleaseAsync(MapFolder map, bool force, CancellationToken cancellation)
    {
        MountRecord mount = map.Record.Mount!;
        if (IsMountedAt(map, mount.Path))
        {
            if (force)
            {
                Task unmount = _kernel.TryUnmountAsync(mount.Path, force);
                await await Task.WhenAny(unmount, Task.Delay(SettleTime, cancellation));
            }
            else
            {
                await _relays.StartAsync(map, cancellation);
                if (!await _kernel.TryUnmountAsync(mount.Path, force).WaitAsync(cancellation))
                {
                    throw InUse(map, $"in use at {mount.Path}", _options.AdviceWhenInUse);
                }
            }
        }

        long began = Stopwatch.GetTimestamp();
        while (_kernel.IsUsed(mount.Port) && Stopwatch.GetElapsedTime(began) < SettleTime)
        {
            await Task.Delay(s_poll, cancellation);
        }

        if (_kernel.IsUsed(mount.Port) && !force)
        {
            string? other = _kernel.ListMounts().Find(one => one.RelayPort == mount.Port)?.Path;
            throw InUse(
                map,
                other is null
                    ? "still used by a container, an open file or another mount"
                    : $"still mounted at {other}",
                _options.AdviceWhenInUse
            );
        }

        await RemoveAsync(map, cancellation);
    }

    private async Task RemoveAsync(MapFolder map, CancellationToken cancellation)
    {
        await _relays.EndAsync(map, cancellation);
        map.Delete();
    }

    private async Task RestoreOneAsync(MapRecord record, CancellationToken cancellation)
    {
        using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
        if (_registry.Find(record.Key) is { } map && _kernel.IsUsed(map.Record.Mount!.Port))
        {
            await _relays.StartAsync(map, cancellation);
        }
        else if (_registry.ListPersistentMounts().Find(one => one.Key == record.Key) is { } persistent)
        {
            RequireKernel();
            await BootRestore.LookUpAsync(
                limit => FindAsync(persistent.ClusterFolder, persistent.Identifier, persistent.ReadOnly, limit),
                cancellation
            );
            await EnsureAsync(persistent, cancellation);
        }
    }

    private List<MapRecord> AllRecords() =>
        [.. _registry.ListMounts().Select(map => map.Record).UnionBy(_registry.ListPersistentMounts(), one => one.Key)];

    private MapRecord? FindRecord(string text)
    {
        List<MapRecord> all = AllRecords();
        List<MapRecord> found = all.FindAll(record => IsNamed(record, text));
        found = found.Count == 0 && Resolve(text) is { } path ? all.FindAll(one => one.Mount!.Path == path) : found;
        return found.Count <= 1
            ? found.FirstOrDefault()
            : throw new MapException(
                MapProblem.Conflict,
                $"{text} fits several mounts: name one of {string.Join(", ", found.Select(one => one.Identifier))}"
            );
    }

    private MountedShare Describe(MapFolder map)
    {
        int port = map.Record.Mount!.Port;
        ServerState relay = _relays.Inspect(map);
        string? trouble = map.Status.Trouble;
        (MapState state, string? problem) =
            !_kernel.IsUsed(port)
                ? (MapState.Absent, "it is not mounted: mount it again, or run 'storage share umount'")
            : relay.IsServing ? (trouble is null ? MapState.Live : MapState.Waiting, trouble)
            : relay.IsRunning ? (MapState.Waiting, trouble ?? "its relay is starting")
            : (MapState.Waiting, trouble ?? "its relay does not run; if this lasts, run 'storage mapper start'");
        return DescribeAbsent(map.Record) with
        {
            State = state,
            Problem = problem,
            Port = port,
            RelayProcess = relay.Process,
        };
    }

    private MountedShare DescribeAbsent(MapRecord record) =>
        new(record.Name, record.Uuid, record.Mount!.Path, MapState.Absent)
        {
            IsReadOnly = record.ReadOnly,
            IsPersistent = _registry.IsPersistent(record.Key),
            Problem = "'storage mapper start' mounts it, or says why it cannot",
        };
}
