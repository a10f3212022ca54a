using System.Collections.Concurrent;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Host;
using Storage.MappedVolumes.Records;
using Storage.MappedVolumes.Transports;
using Storage.Services;
using Storage.Tests.Kit.Block;

namespace Storage.Targets.Tests.Mapping;

/// <summary>A machine whose files lie in a temporary folder and whose kernel is played, on real OSDs.</summary>
internal sealed class FakeMachine : IMapCluster, IBlockDevices, IDisposable
{
    private readonly Lock _loop = new();
    private readonly VolumeWorld _world = new();
    private readonly ClusterServices _services;

    public FakeMachine()
    {
        _services = new(
            new ServiceContext
            {
                Store = _world.Store,
                SharedClient = _world.Store.Client,
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = "mapper",
            }
        );
        Drivers = [.. Enum.GetValues<MapTransport>().Select(transport => new Driver(transport))];
    }

    public string Root { get; } = Directory.CreateTempSubdirectory("storage-maps-").FullName;

    public string Folder { get; set; } = MapRegistry.DefaultFolder;

    public Driver[] Drivers { get; }

    public ConcurrentQueue<string> Warnings { get; } = new();

    /// <summary>How every disk is used; null for not at all.</summary>
    public string? Use { get; set; }

    /// <summary>The disks that there were when the caches were last written back.</summary>
    public string[] SyncedDisks { get; private set; } = [];

    public long DiskSize { get; set; } = 4 * VolumeWorld.ObjectBytes;

    /// <summary>So many calls of the cluster fail first.</summary>
    public int Outages { get; set; }

    /// <summary>The files and links that maps have left.</summary>
    public string[] Files =>
        [
            .. Directory
                .GetFiles(Root, "*", SearchOption.AllDirectories)
                .Where(file => Path.GetFileName(file) != "maps.lock"),
        ];

    /// <summary>A mapper of a process of its own.</summary>
    public VolumeMapper Mapper => MapperWith(Drivers);

    public VolumeMapper MapperWith(params IMapDriver[] drivers) =>
        new(
            new MapperOptions
            {
                UsesSystemd = false,
                Folder = Folder,
                Warn = Warnings.Enqueue,
            },
            Root,
            this,
            this,
            drivers
        )
        {
            SettleTime = TimeSpan.Zero,
        };

    public void InCluster(Func<VolumeWorld, Task> action)
    {
        lock (_loop)
        {
            _world.Run(() => action(_world));
        }
    }

    public void Reboot()
    {
        Directory.Delete(Path.Combine(Root, "run"), recursive: true);
        Directory.Delete(Path.Combine(Root, "dev"), recursive: true);
        Array.ForEach(Drivers, driver => driver.Disks.Clear());
    }

    public Task<T> CallAsync<T>(string folder, Func<ClusterServices, Task<T>> call, CancellationToken cancellation)
    {
        if (Outages > 0)
        {
            Outages--;
            throw new MapException(MapProblem.Unreachable, "no monitor answers");
        }

        Task<T>? result = null;
        InCluster(_ => Task.WhenAny(result = call(_services)));
        return result!;
    }

    public long SizeOf(string disk) => DiskSize;

    public bool IsReadOnly(string disk) => false;

    public string? DiskAt(string path) => Path.GetFileName(path);

    public IDisposable? TryClaim(string disk, out string? use) => (use = Use) is null ? new MemoryStream() : null;

    public void Unmount(string disk) => Use = Use?.StartsWith("mounted", StringComparison.Ordinal) == true ? null : Use;

    public Task SyncAsync()
    {
        SyncedDisks = [.. Drivers.SelectMany(driver => driver.Disks.Values)];
        return Task.CompletedTask;
    }

    public void Dispose() => Directory.Delete(Root, recursive: true);

    internal sealed class Driver(MapTransport transport) : IMapDriver
    {
        private int _made;

        public MapTransport Transport => transport;

        /// <summary>The disks, by their cookies.</summary>
        public ConcurrentDictionary<ulong, string> Disks { get; } = new();

        /// <summary>The number of the last disk.</summary>
        public int Made
        {
            get => _made;
            set => _made = value;
        }

        public bool CanGrow { get; set; } = true;

        public string? WhyNot { get; set; }

        /// <summary>Thrown after the disk was made.</summary>
        public MapException? Failure { get; set; }

        public string? WhyNotUsable(bool hasPassphrase) => WhyNot;

        public DiskHealth Inspect(MapFolder map) =>
            Disks.TryGetValue(map.Record.Cookie, out string? disk)
                ? new(disk, MapState.Live)
                : new(null, MapState.Absent);

        public async Task ConnectAsync(MapFolder map, CancellationToken cancellation)
        {
            await Task.Yield();
            Disks.GetOrAdd(map.Record.Cookie, _ => $"{transport}{Interlocked.Increment(ref _made)}");
            if (Failure is not null)
            {
                throw Failure;
            }
        }

        public void Rescan(MapFolder map) { }

        public Task DisconnectAsync(MapFolder map, CancellationToken cancellation) =>
            Task.FromResult(Disks.TryRemove(map.Record.Cookie, out _));
    }
}
