using System.Diagnostics;
using Storage.Block;
using Storage.Hosting;
using Storage.MappedVolumes.Servers;
using Storage.MappedVolumes.Transports;
using Storage.Services;

namespace Storage.MappedVolumes;

/// <summary>
/// Makes block devices of volumes on this machine. It keeps nothing in memory: maps are recorded in files and in the
/// kernel, and outlive the process that has made them. So any number of threads and processes may call at once, and a
/// call that was cut off may be repeated. Failures are <see cref="MapException"/>s, or those of the services.
/// </summary>
public sealed class VolumeMapper
{
    private const int MapsAtOnce = 4;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_longestSync = TimeSpan.FromMinutes(1);

    private readonly MapperOptions _options;
    private readonly IMapCluster _cluster;
    private readonly IBlockDevices _devices;
    private readonly MapRegistry _registry;
    private readonly MapMaker _maker;

    internal VolumeMapper(
        MapperOptions options,
        string root,
        IMapCluster cluster,
        IBlockDevices devices,
        IReadOnlyList<IMapDriver> drivers
    )
    {
        (_options, _cluster, _devices) = (options, cluster, devices);
        _registry = new MapRegistry(root, options.Folder, options.Warn);
        _maker = new MapMaker(_registry, _registry.IsDefault ? new DeviceLinks(root) : null, drivers, options.Warn);
    }

    /// <summary>How long a disk may take to become unused or to grow. udev opens each disk that has changed.</summary>
    internal TimeSpan SettleTime { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Creates the mapper of this machine.</summary>
    /// <exception cref="MapException">The process is not root's.</exception>
    public static VolumeMapper OfThisMachine(MapperOptions options)
    {
        RequireRoot();
        var cluster = new MapCluster(options.Warn);
        IServerLauncher launcher = options.NewLauncher();
        return new VolumeMapper(
            options,
            "/",
            cluster,
            new BlockDevices(),
            [
                new ServedDriver(new UblkKernel(), launcher),
                new NvmeDriver(new KernelNvme(), cluster, options.Warn),
                new ServedDriver(new NbdKernel(), launcher),
                new ServedDriver(new FuseKernel(), launcher),
            ]
        );
    }

    /// <summary>Maps a volume or snapshot. If it is mapped already with the same options, this returns that map, after
    /// starting its server or connecting its missing paths.</summary>
    public async Task<MappedVolume> MapAsync(MapRequest request, CancellationToken cancellation)
    {
        if (request.BlockSize is not (null or 512 or 4096))
        {
            throw new MapException(MapProblem.Invalid, $"a block has 512 or 4096 bytes, not {request.BlockSize}.");
        }

        if (request.Transports is { } allowed && !allowed.Any(transport => (request.Via ?? transport) == transport))
        {
            throw new MapException(MapProblem.Invalid, "the request allows no transport.");
        }

        if (request.IsPersistent && !_registry.IsDefault)
        {
            throw new MapException(
                MapProblem.Invalid,
                $"only the maps in {MapRegistry.DefaultFolder} can be persistent: unset STORAGE_MAPS."
            );
        }

        string folder = Path.GetFullPath(request.ClusterFolder);
        VolumeInfo info = await FindAsync(folder, request.Volume, cancellation);
        if (info is { IsShare: true, Snapshot: null })
        {
            throw new MapException(
                MapProblem.Invalid,
                $"volume {info.Name} is a share, so it cannot be mapped as a disk: use 'storage share mount', or mount "
                    + $"it by NFS as 'storage share info {info.Name}' shows."
            );
        }

        var wanted = new MapRecord
        {
            ClusterFolder = folder,
            Volume = (info.Name with { Snapshot = info.Snapshot?.Name }).ToString(),
            Uuid = info.Uuid,
            SnapshotId = info.Snapshot?.Id ?? 0,
            Via = request.Via,
            Transports = request.Transports,
            PrefersGrowth = request.PrefersGrowth,
            ReadOnly = request.IsReadOnly || info.Snapshot is not null,
            BlockSize = request.BlockSize ?? 512,
            KeyFile = request.KeyFile is null ? null : Path.GetFullPath(request.KeyFile),
            NodeNames = request.NodeNames,
        };
        if (info.DataOffset == 0 && (request.Passphrase is not null || request.KeyFile is not null))
        {
            throw new MapException(MapProblem.Invalid, $"volume {info.Name} is not encrypted: map it without a key.");
        }

        using IDisposable alone = await _registry.HoldAsync(wanted.Key, cancellation);
        MapRecord? existing = _registry.Find(wanted.Key)?.Record;
        wanted = wanted with { BlockSize = request.BlockSize ?? existing?.BlockSize ?? wanted.BlockSize };
        string? keyFile = wanted.KeyFile ?? existing?.KeyFile;
        if (request.IsPersistent && info.DataOffset > 0 && keyFile is null && request.Via != MapTransport.Nvme)
        {
            throw new MapException(
                MapProblem.Invalid,
                $"volume {info.Name} is encrypted, so a persistent map needs --key-file with a file that stays."
            );
        }

        MapFolder map = await _maker.EnsureAsync(wanted, request.Passphrase, cancellation);
        if (request.IsPersistent)
        {
            _registry.Persist(
                wanted with
                {
                    Volume = map.Record.Volume,
                    HasNameLink = map.Record.HasNameLink,
                    KeyFile = keyFile,
                }
            );
        }

        _options.ActivateBootUnit(_registry, request.IsPersistent);
        return Describe(map);
    }

    /// <summary>Removes a map's device, and ends the map's persistence. Only NVMe needs the cluster for this.</summary>
    /// <param name="volumeOrDevice">The volume as <see cref="List"/> names it, <c>id:UUID</c>, or a device's path.
    /// </param>
    /// <param name="force">Also if the device is mounted or open. Its users get errors and lose what they have not
    /// written yet.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The map as it was; null if there was none.</returns>
    public async Task<MappedVolume?> UnmapAsync(string volumeOrDevice, bool force, CancellationToken cancellation)
    {
        if (FindRecord(volumeOrDevice) is not { } record)
        {
            return null;
        }

        using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
        MapFolder? map = _registry.Find(record.Key);
        MappedVolume? before =
            map is not null ? Describe(map)
            : _registry.IsPersistent(record.Key) ? DescribeAbsent(record)
            : null;
        using IDisposable? claim = force || map is null ? null : await ClaimAsync(map, cancellation);
        _registry.StopPersisting(record.Key);
        if (map is not null)
        {
            await _maker.RemoveAsync(map, claim, cancellation);
        }

        return before;
    }

    /// <summary>The maps of this machine, and the persistent ones that are absent, by name.</summary>
    public IReadOnlyList<MappedVolume> List()
    {
        List<MapFolder> maps = _registry.List();
        IEnumerable<MapRecord> absent = _registry
            .ListPersistent()
            .ExceptBy(maps.Select(map => map.Record.Key), record => record.Key);
        return
        [
            .. maps.Select(Describe)
                .Concat(absent.Select(DescribeAbsent))
                .OrderBy(map => map.Name.ToString(), StringComparer.Ordinal),
        ];
    }

    /// <summary>The map of a volume itself, not of one of its snapshots; null if there is none. This needs no cluster,
    /// reads no other map, and never waits for the device.</summary>
    public MappedVolume? Find(Guid uuid) => _registry.Find($"{uuid}") is { } map ? Describe(map) : null;

    /// <summary>Waits until a map's device has the size that its volume has now.</summary>
    /// <param name="volumeOrDevice">As for <see cref="UnmapAsync"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="MapException">The volume is not mapped, or its device cannot grow.</exception>
    public async Task<MappedVolume> RefreshSizeAsync(string volumeOrDevice, CancellationToken cancellation)
    {
        if (
            FindRecord(volumeOrDevice) is not { } record
            || _registry.Find(record.Key) is not { } map
            || _maker.DriverOf(map).Inspect(map).Disk is not { } disk
        )
        {
            throw new MapException(MapProblem.NotMapped, $"{volumeOrDevice} is not mapped on this machine.");
        }

        long size = (await FindAsync(record.ClusterFolder, record.Identifier, cancellation)).UsableSize;
        for (long began = Stopwatch.GetTimestamp(); _devices.SizeOf(disk) < size - (size % record.BlockSize); )
        {
            _maker.DriverOf(map).Rescan(map);
            if (Stopwatch.GetElapsedTime(began) > SettleTime)
            {
                throw new MapException(
                    MapProblem.Unreachable,
                    $"/dev/{disk} has not grown to {Amount.Bytes(size)} yet; see 'storage volume showmapped'."
                );
            }

            await Task.Delay(s_poll, cancellation);
        }

        return Describe(map);
    }

    /// <summary>Maps the persistent volumes, and starts the servers that other maps have lost. A machine calls this at
    /// boot, and a container at each start. One failure does not stop the other maps.</summary>
    /// <param name="patience">How long to try again while a cluster does not answer; <see cref="TimeSpan.MaxValue"/>
    /// for ever.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>A message for each map that has failed.</returns>
    public Task<IReadOnlyList<string>> RestoreAsync(TimeSpan patience, CancellationToken cancellation) =>
        BootRestore.RunAsync(AllRecords(), RestoreOneAsync, patience, cancellation);

    /// <summary>Unmounts and unmaps all volumes for a shutdown, by force where a device stays in use. Persistent maps
    /// stay persistent.</summary>
    /// <returns>A message for each map that has failed.</returns>
    public Task<IReadOnlyList<string>> ReleaseAllAsync(CancellationToken cancellation) =>
        ForEachAsync(_registry.List().Select(map => map.Record), async record =>
        {
            using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
            if (_registry.Find(record.Key) is not { } map)
            {
                return;
            }

            if (_maker.DriverOf(map).Inspect(map).Disk is { } disk && TryUnmount(disk) is { } problem)
            {
                _options.Warn($"volume {record.Volume} is unmapped by force: {problem}");

                // A busy file system, or one on LVM or dm-crypt, still has writes in the kernel's caches.
                await Task.WhenAny(_devices.SyncAsync(), Task.Delay(s_longestSync, cancellation));
            }

            await _maker.RemoveAsync(map, null, cancellation);
        });

    internal static void RequireRoot()
    {
        if (!Environment.IsPrivilegedProcess)
        {
            throw new MapException(MapProblem.Invalid, "only root may map volumes or list the maps: use sudo.");
        }
    }

    internal static async Task<IReadOnlyList<string>> ForEachAsync(
        IEnumerable<MapRecord> records,
        Func<MapRecord, Task> work
    )
    {
        using var turns = new SemaphoreSlim(MapsAtOnce);
        string?[] failures = await Task.WhenAll(
            records.Select(async record =>
            {
                await turns.WaitAsync();
                try
                {
                    await Task.Run(() => work(record));
                    return null;
                }
                catch (Exception e) when (Failures.Describe(e) is { } reason)
                {
                    return $"{(record.Mount is null ? "volume" : "share")} {record.Volume}: {reason}";
                }
                finally
                {
                    turns.Release();
                }
            })
        );
        return [.. failures.OfType<string>()];
    }

    // Returns why the disk is still in use; null if it is not.
    private string? TryUnmount(string disk)
    {
        try
        {
            _devices.Unmount(disk);
        }
        catch (OperatorException e)
        {
            return e.Message;
        }

        using IDisposable? claim = _devices.TryClaim(disk, out string? use);
        return claim is null ? $"/dev/{disk} is {use}" : null;
    }

    private async Task RestoreOneAsync(MapRecord record, CancellationToken cancellation)
    {
        using IDisposable alone = await _registry.HoldAsync(record.Key, cancellation);
        if (_registry.Find(record.Key) is { } map && _maker.DriverOf(map).Inspect(map).Disk is not null)
        {
            await _maker.ConnectAsync(map, cancellation);
        }
        else if (_registry.ListPersistent().Find(persistent => persistent.Key == record.Key) is { } persistent)
        {
            VolumeInfo info = await BootRestore.LookUpAsync(
                limit => FindAsync(persistent.ClusterFolder, persistent.Identifier, limit),
                cancellation
            );
            if (!persistent.Matches(info))
            {
                throw new MapException(MapProblem.Failed, "the snapshot was replaced by another one of that name");
            }

            await _maker.EnsureAsync(persistent, null, cancellation);
        }
    }

    private Task<VolumeInfo> FindAsync(string folder, string volume, CancellationToken cancellation) =>
        _cluster.CallAsync(
            folder,
            async services =>
            {
                ServiceContext context = services.Context;
                VolumeName name = await context.Rights.RequireAsync(
                    Caller.Self,
                    volume,
                    Cluster.Access.Read,
                    cancellation
                );

                // Opening follows the old name of a moved volume, and takes no lock.
                return (await context.Store.OpenAsync(name, null, cancellation)).Info;
            },
            cancellation
        );

    private async Task<IDisposable?> ClaimAsync(MapFolder map, CancellationToken cancellation)
    {
        if (_maker.DriverOf(map).Inspect(map).Disk is not { } disk)
        {
            return null;
        }

        for (long began = Stopwatch.GetTimestamp(); ; await Task.Delay(s_poll, cancellation))
        {
            if (_devices.TryClaim(disk, out string? use) is { } claim)
            {
                return claim;
            }

            if (use!.StartsWith("mounted at", StringComparison.Ordinal) || Stopwatch.GetElapsedTime(began) > SettleTime)
            {
                throw new MapException(
                    MapProblem.InUse,
                    $"/dev/{disk} of volume {map.Record.Volume} is {use}. {_options.AdviceWhenInUse}"
                );
            }
        }
    }

    private IEnumerable<MapRecord> AllRecords() =>
        _registry.List().Select(map => map.Record).UnionBy(_registry.ListPersistent(), record => record.Key);

    private MapRecord? FindRecord(string text)
    {
        if (text.StartsWith('/'))
        {
            return _devices.DiskAt(text) is { } disk
                ? _registry.List().Find(map => _maker.DriverOf(map).Inspect(map).Disk == disk)?.Record
                : null;
        }

        VolumeName? name = CallerRights.IsIdentifier(text) ? null : VolumeName.Parse(text);
        MapRecord[] found =
        [
            .. AllRecords().Where(record => name is null ? record.Identifier == text : record.Name == name),
        ];
        return found.Length <= 1
            ? found.FirstOrDefault()
            : throw new MapException(
                MapProblem.Conflict,
                $"several maps are called {text}: name the device, or one of "
                    + string.Join(", ", found.Select(record => record.Identifier))
            );
    }

    private MappedVolume Describe(MapFolder map)
    {
        DiskHealth health = _maker.DriverOf(map).Inspect(map);
        MappedVolume described = DescribeAbsent(map.Record) with
        {
            State = health.State,
            Problem = health.Problem,
            ServerProcess = health.ServerProcess,
        };
        return health.Disk is not { } disk
            ? described
            : described with
            {
                Device = $"/dev/{disk}",
                Link = _registry.IsDefault ? DeviceLinks.BestOf(map.Record) : null,
                Size = _devices.SizeOf(disk),
                IsReadOnly = map.Record.ReadOnly || _devices.IsReadOnly(disk),
            };
    }

    private MappedVolume DescribeAbsent(MapRecord record) =>
        new(record.Name, record.Uuid, MapState.Absent)
        {
            Via = record.Via,
            BlockSize = record.BlockSize,
            IsReadOnly = record.ReadOnly,
            IsPersistent = _registry.IsPersistent(record.Key),
            Problem = "'storage mapper start' maps it, or says why it cannot",
        };
}
