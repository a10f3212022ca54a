namespace Storage.MappedVolumes.Transports;

/// <summary>How a map's disk fares.</summary>
/// <param name="Disk">The kernel's name of the disk; null if there is none.</param>
/// <param name="State">The state.</param>
/// <param name="Problem">What is wrong; null if nothing is.</param>
/// <param name="ServerProcess">The process that serves it; null if none can be seen.</param>
internal sealed record DiskHealth(string? Disk, MapState State, string? Problem = null, int? ServerProcess = null);

/// <summary>One transport by which volumes become disks. The caller holds the map's lock, except for
/// <see cref="Inspect"/>. Each step may be repeated after it was cut off.</summary>
internal interface IMapDriver
{
    MapTransport Transport { get; }

    /// <summary>Whether its disks can grow while they are in use. To be asked once the transport is usable.</summary>
    bool CanGrow => true;

    /// <summary>Why this machine cannot use the transport, with what to do; null if it can. Loads modules.</summary>
    /// <param name="hasPassphrase">The volume is to be decrypted on this machine.</param>
    string? WhyNotUsable(bool hasPassphrase);

    /// <summary>Asks the kernel about a map's disk.</summary>
    DiskHealth Inspect(MapFolder map);

    /// <summary>Makes the disk, or makes an existing one work again.</summary>
    /// <exception cref="MapException">It fails. With <see cref="MapProblem.NotSupported"/> and
    /// <see cref="MapProblem.Unreachable"/>, another transport may work.</exception>
    Task ConnectAsync(MapFolder map, CancellationToken cancellation);

    /// <summary>Lets the disk take on the volume's size, which it may do a little later.</summary>
    /// <exception cref="MapException">The kernel cannot do that.</exception>
    void Rescan(MapFolder map);

    /// <summary>Removes the disk and undoes all that <see cref="ConnectAsync"/> has done.</summary>
    Task DisconnectAsync(MapFolder map, CancellationToken cancellation);
}
