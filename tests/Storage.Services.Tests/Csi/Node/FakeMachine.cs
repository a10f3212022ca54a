using Storage.Block;
using Storage.Contracts;
using Storage.Csi.Node;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Shares;
using Storage.Reactor;
using Xunit;

namespace Storage.Csi.Tests.Node;

/// <summary>The kernel, the mapper and the cluster of one node. It fails a test that does what would harm data.
/// </summary>
internal sealed class FakeMachine : IMounts, IDisks, IFileSystems, IVolumeMaps, IShareMounts, IVolumeRecords
{
    private readonly Dictionary<string, string> _views = [];
    private int _devices;

    public List<FakeVolume> Volumes { get; } = [];

    public Dictionary<VolumeId, MappedVolume> Maps { get; } = [];

    public Dictionary<VolumeId, MountedShare> Shares { get; } = [];

    public List<MountEntry> Mounts { get; } = [];

    public HashSet<string> MountPoints { get; } = [];

    /// <summary>Devices whose requests fail, whether their map knows that or not.</summary>
    public HashSet<string> Fenced { get; } = [];

    /// <summary>Another mount namespace has a copy of the staging mount.</summary>
    public bool HasLeakedMount { get; set; }

    /// <summary>Devices that a container's process has open.</summary>
    public HashSet<string> Held { get; } = [];

    /// <summary>Changes that succeed before the driver is killed; negative once it is dead.</summary>
    public int StepsLeft { get; set; } = int.MaxValue;

    public bool CanResizeDevices { get; set; } = true;

    public bool CanGrowMounted { get; set; } = true;

    /// <summary>File systems tell their statistics when this completes.</summary>
    public Task Answers { get; set; } = Task.CompletedTask;

    public int Measurements { get; private set; }

    public MountOptions LastOptions { get; private set; }

    public Dictionary<string, long> ViewSizes { get; } = [];

    public bool IsClean => Maps.Count + Shares.Count + Mounts.Count + MountPoints.Count + _views.Count == 0;

    public void Reboot()
    {
        Maps.Clear();
        Mounts.Clear();
        _views.Clear();
    }

    public MountTable Read() => new([.. Mounts]);

    public string Resolve(string path) => path;

    public Task MountAsync(string device, string path, string fileSystem, MountOptions options)
    {
        FakeVolume volume = VolumeAt(device);
        Assert.False(volume.IsFormatting && !MapAt(device).IsReadOnly, "files would be written under the note");
        Assert.Equal(new DiskContent(fileSystem), volume.Content);
        bool skips = options.Data.Contains("norecovery", StringComparison.Ordinal);
        if (volume.HasDirtyJournal && MapAt(device).IsReadOnly && !skips)
        {
            throw new IoException(IoError.ReadOnlyFileSystem, "cannot mount");
        }

        return Step(() =>
        {
            (LastOptions, volume.HasFiles) = (options, true);
            Mounts.Add(new(path, device, fileSystem, options.IsReadOnly) { SkipsJournal = skips });
        });
    }

    public async Task BindAsync(string source, string path, MountFlags flags)
    {
        MountEntry original = source.StartsWith("/dev/", StringComparison.Ordinal)
            ? new(path, source, null, false)
            : Assert.Single(Mounts, mount => mount.Path == source);
        await Step(() => MountPoints.Add(path));
        await Step(() =>
            Mounts.Add(
                original with
                {
                    Path = path,
                    Place = path,
                    IsReadOnly = original.IsReadOnly || flags.HasFlag(MountFlags.ReadOnly),
                }
            )
        );
    }

    public Task UnmountAsync(string path, bool evenIfBusy) =>
        Step(() => Mounts.RemoveAt(Mounts.FindLastIndex(mount => mount.Path == path)));

    public void RemoveMountPoint(string path)
    {
        Assert.DoesNotContain(Mounts, mount => $"{path}/".StartsWith($"{mount.Path}/", StringComparison.Ordinal));
        Step(() => MountPoints.Remove(path));
    }

    public void RenewMountPoint(string path) => Step(() => HasLeakedMount = false);

    public async Task<(Occupancy Bytes, Occupancy Inodes)> MeasureAsync(string path)
    {
        Measurements++;
        await Answers;
        FakeVolume volume = Read().At(path)!.Device is { } device ? VolumeAt(device) : Of(Shares.Keys.Single());
        return (new(volume.FileSystemSize, 300, 700), new(50, 11, 39));
    }

    public Task<bool> IsZeroAsync(string device, long offset, long length) =>
        Fenced.Contains(device) || VolumeAt(device).IsUnreadable
            ? throw new IoException(IoError.InputOutput, $"cannot read {device}")
            : Task.FromResult(!VolumeAt(device).Blocks.GetValueOrDefault(offset));

    public Task DropCacheAsync(string device) => Task.CompletedTask;

    public string? FindView(string device) => _views.GetValueOrDefault(device);

    public async Task<string> CreateViewAsync(string device, int blockSize)
    {
        await Step(() => _views.Add(device, $"/dev/loop{_devices++}"));
        await ResizeViewAsync(_views[device]);
        return _views[device];
    }

    public Task ResizeViewAsync(string view)
    {
        ViewSizes[view] = MapAt(_views.Single(pair => pair.Value == view).Key).Size;
        return Task.CompletedTask;
    }

    public Task RemoveViewAsync(string view)
    {
        Assert.DoesNotContain(Mounts, mount => mount.Device == view);
        return Step(() => _views.Remove(_views.Single(pair => pair.Value == view).Key));
    }

    public string? WhyNotGrowable(string fileSystem) => CanGrowMounted ? null : "a capability is missing";

    public Task<DiskContent?> ProbeAsync(string device) => Task.FromResult(VolumeAt(device).Content);

    public async Task FormatAsync(string device, string fileSystem, long sizeBytes)
    {
        FakeVolume volume = VolumeAt(device);
        Assert.False(volume.HasFiles, "a user's files would be lost");
        await Step(() =>
        {
            volume.Blocks[1 << 20] = true;
            volume.Content = fileSystem == "xfs" ? new(fileSystem, IsUnfinished: true) : null;
        });
        await Step(() => (volume.Content, volume.FileSystemSize, _) = (new(fileSystem), sizeBytes, volume.Formats++));
    }

    public Task<string?> RepairAsync(string device, string fileSystem)
    {
        VolumeAt(device).Checks++;
        return VolumeAt(device).HasErrors ? throw new IOException("errors remain") : Task.FromResult<string?>(null);
    }

    public Task GrowAsync(string device, string fileSystem, string path)
    {
        Assert.False(Read().At(path)!.IsReadOnly);
        return (CanGrowMounted && VolumeAt(device).CanGrow) || VolumeAt(device).FileSystemSize == MapAt(device).Size
            ? Step(() => VolumeAt(device).FileSystemSize = MapAt(device).Size)
            : throw new IOException("permission denied");
    }

    public Task GrowUnmountedAsync(string device, long sizeBytes)
    {
        Assert.DoesNotContain(Mounts, mount => mount.Device == device);
        return Step(() => VolumeAt(device).FileSystemSize = sizeBytes);
    }

    public MappedVolume? Find(VolumeId volume) => Maps.GetValueOrDefault(volume);

    public IReadOnlyList<MappedVolume> List() => [.. Maps.Values];

    public async Task<MappedVolume> MapAsync(
        VolumeId volume,
        bool readOnly,
        int blockSize,
        byte[]? passphrase,
        CancellationToken cancellation
    )
    {
        if (Find(volume) is { Device: not null } existing)
        {
            Assert.NotEqual(MapState.Failed, existing.State);
            return Maps[volume] = existing with { State = MapState.Live };
        }

        Assert.Equal(Of(volume).Passphrase is null, passphrase is null);
        if (passphrase is not null && Of(volume).Passphrase != System.Text.Encoding.UTF8.GetString(passphrase))
        {
            throw new MapException(MapProblem.Invalid, "the passphrase is not the right one");
        }

        await Step(() => Maps[volume] = new(VolumeName.Parse("v"), volume.Uuid, MapState.Absent));
        await Step(() =>
            Maps[volume] = Maps[volume] with
            {
                State = MapState.Live,
                Device = $"/dev/nbd{_devices++}",
                Size = Of(volume).Size,
                BlockSize = blockSize,
                IsReadOnly = readOnly,
            }
        );
        return Maps[volume];
    }

    public Task UnmapAsync(VolumeId volume, bool force, CancellationToken cancellation)
    {
        if (Find(volume)?.Device is { } device)
        {
            Assert.DoesNotContain(Mounts, mount => mount.Device == device);
            Assert.True(!force || Fenced.Contains(device), "force would lose the writes of a device that works");
            if (!force && (HasLeakedMount || Held.Contains(device) || _views.ContainsKey(device)))
            {
                throw new MapException(MapProblem.InUse, $"{device} is in use");
            }
        }

        return Step(() => Maps.Remove(volume));
    }

    public Task<MappedVolume> RefreshSizeAsync(VolumeId volume, CancellationToken cancellation) =>
        CanResizeDevices || Maps[volume].Size == Of(volume).Size
            ? Task.FromResult(Maps[volume] = Maps[volume] with { Size = Of(volume).Size })
            : throw new MapException(MapProblem.NotSupported, "the kernel is too old");

    public MountedShare? FindShare(VolumeId share) => Shares.GetValueOrDefault(share);

    public async Task<MountedShare> MountShareAsync(
        VolumeId share,
        string path,
        MountOptions options,
        CancellationToken cancellation
    )
    {
        await Step(() => Shares[share] = new(VolumeName.Parse("s"), share.Uuid, path, MapState.Live) { Port = 225 });
        if (Read().At(path) is null)
        {
            await Step(() => Mounts.Add(new(path, null, "nfs4", options.IsReadOnly) { RelayPort = 225 }));
        }

        LastOptions = options;
        return Shares[share];
    }

    public async Task UnmountShareAsync(VolumeId share, CancellationToken cancellation)
    {
        await Step(() => Mounts.RemoveAll(mount => mount.Path == Shares[share].Path));
        Assert.DoesNotContain(Mounts, mount => mount.RelayPort is not null);
        await (HasLeakedMount ? throw new MapException(MapProblem.InUse, "in use") : Step(() => Shares.Remove(share)));
    }

    public Task<bool> IsEncryptedAsync(VolumeId volume, CancellationToken cancellation) =>
        Task.FromResult(Of(volume).Passphrase is not null);

    public Task<RangeBatch> ListAllocatedAsync(VolumeId volume, long offset, CancellationToken cancellation) =>
        Task.FromResult(Of(volume).AllocatedFrom(offset));

    public Task<bool> IsFormattingAsync(VolumeId volume, CancellationToken cancellation) =>
        Task.FromResult(Of(volume).IsFormatting);

    public Task SetFormattingAsync(VolumeId volume, bool isFormatting, CancellationToken cancellation) =>
        Step(() => Of(volume).IsFormatting = isFormatting);

    private FakeVolume Of(VolumeId id) =>
        Volumes.Find(volume => volume.Id == id) ?? throw new VolumeException(VolumeProblem.NotFound, "no such volume");

    private MappedVolume MapAt(string device) => Maps.Values.Single(map => map.Device == device);

    private FakeVolume VolumeAt(string device) => Of(new(MapAt(device).Uuid));

    // A dead driver changes nothing more, not even in its handlers of failures.
    private Task Step(Action change)
    {
        if (--StepsLeft < 0)
        {
            throw new KilledException();
        }

        change();
        return Task.CompletedTask;
    }

    internal sealed class KilledException : Exception;
}
