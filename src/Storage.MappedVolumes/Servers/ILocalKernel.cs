using Storage.Reactor;

namespace Storage.MappedVolumes.Servers;

/// <summary>A driver of the kernel whose disks a process of this machine serves. A disk outlives its server, and is
/// known by the cookie of its map.</summary>
internal interface ILocalKernel
{
    MapTransport Transport { get; }

    /// <summary>Why the driver cannot be used, with what to do; null if it can. Loads its module.</summary>
    string? WhyNotUsable();

    /// <summary>Why its disks cannot grow, with what to do; null if they can.</summary>
    string? WhyNotResizable();

    /// <summary>Why no server can take a map's existing disk over any more; null if one can.</summary>
    string? WhyLost(MapFolder map) => null;

    /// <summary>The name of a map's disk; null if there is none.</summary>
    /// <param name="cookie">The map's cookie.</param>
    /// <param name="likely">The disk to inspect first; may be null.</param>
    string? FindDisk(ulong cookie, string? likely);

    /// <summary>Removes a map's disk, if there is one, after its server has ended. Blocks.</summary>
    void Remove(MapFolder map);

    /// <summary>Creates a map's disk or takes it over, and serves it. Called on the volume's loop.</summary>
    Task<IServedDisk> ServeAsync(ReactorLoop loop, MapFolder map, ServedVolume volume);

    /// <summary>Lets all requests of an existing disk fail. Called on the loop.</summary>
    /// <returns>The disk if this process has to stay for that; else null.</returns>
    Task<IServedDisk?> FailAsync(ReactorLoop loop, MapFolder map);
}

/// <summary>A disk that this process serves. Used on the loop.</summary>
internal interface IServedDisk
{
    /// <summary>The kernel's name of it.</summary>
    string Name { get; }

    /// <summary>The kernel sends this process no more requests.</summary>
    bool IsCutOff { get; }

    /// <summary>Gives it another size, in bytes.</summary>
    /// <returns>False if the kernel cannot do that.</returns>
    Task<bool> TryResizeAsync(long size);

    /// <summary>Starts no more requests; the kernel keeps them for the next server.</summary>
    /// <returns>When those under way have ended.</returns>
    Task DrainAsync();
}
