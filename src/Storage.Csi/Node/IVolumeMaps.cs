using Storage.MappedVolumes;

namespace Storage.Csi.Node;

/// <summary>This machine's maps. Failures are those of <see cref="VolumeMapper"/>.</summary>
internal interface IVolumeMaps
{
    /// <summary>A volume's map; null if it has none. This asks neither the cluster nor the device.</summary>
    MappedVolume? Find(VolumeId volume);

    IReadOnlyList<MappedVolume> List();

    /// <summary>Maps a volume, or waits until its map is served again.</summary>
    Task<MappedVolume> MapAsync(
        VolumeId volume,
        bool readOnly,
        int blockSize,
        byte[]? passphrase,
        CancellationToken cancellation
    );

    /// <summary>Removes a volume's map, if it has one.</summary>
    Task UnmapAsync(VolumeId volume, bool force, CancellationToken cancellation);

    /// <summary>Waits until the device has the volume's size.</summary>
    Task<MappedVolume> RefreshSizeAsync(VolumeId volume, CancellationToken cancellation);
}

/// <summary>The maps of a <see cref="VolumeMapper"/>, under the node's name.</summary>
internal sealed class VolumeMaps(CsiOptions options, Action<string> warn) : IVolumeMaps
{
    private VolumeMapper Mapper => field ??= VolumeMapper.OfThisMachine(OptionsOf(options, warn));

    /// <summary>The mapper's settings. They are made late, so that a driver that is not root serves its other calls.
    /// </summary>
    public static MapperOptions OptionsOf(CsiOptions options, Action<string> warn) =>
        Environment.IsPrivilegedProcess
            ? new MapperOptions
            {
                UsesExternalServers = options.UsesExternalMapper,
                AdviceWhenInUse = "End that use on the node; the volume is unstaged at the next attempt.",
                Warn = warn,
            }
            : throw CsiErrors.Precondition("the driver has to run as root to map and mount volumes");

    public MappedVolume? Find(VolumeId volume) => Mapper.Find(volume.Uuid);

    public IReadOnlyList<MappedVolume> List() => Mapper.List();

    public Task<MappedVolume> MapAsync(
        VolumeId volume,
        bool readOnly,
        int blockSize,
        byte[]? passphrase,
        CancellationToken cancellation
    ) =>
        Mapper.MapAsync(
            new MapRequest(options.ClusterFolder, volume.Reference)
            {
                Transports = [MapTransport.Ublk, MapTransport.Nbd, MapTransport.Fuse],
                PrefersGrowth = true,
                IsReadOnly = readOnly,
                BlockSize = blockSize,
                Passphrase = passphrase,
                NodeNames = [options.NodeName],
            },
            cancellation
        );

    public Task UnmapAsync(VolumeId volume, bool force, CancellationToken cancellation) =>
        Mapper.UnmapAsync(volume.Reference, force, cancellation);

    public Task<MappedVolume> RefreshSizeAsync(VolumeId volume, CancellationToken cancellation) =>
        Mapper.RefreshSizeAsync(volume.Reference, cancellation);
}
