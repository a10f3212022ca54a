using Storage.Block;

namespace Storage.MappedVolumes;

/// <summary>How a mapped volume's device fares.</summary>
public enum MapState
{
    /// <summary>Its requests are served.</summary>
    Live,

    /// <summary>Its requests wait for its server or for a gateway.</summary>
    Waiting,

    /// <summary>Its requests fail until the volume is unmapped and mapped again.</summary>
    Failed,

    /// <summary>There is no device: the map is being made, was cut off, or has not come back after a boot.</summary>
    Absent,
}

/// <summary>A volume or snapshot that is mapped on this machine.</summary>
/// <param name="Name">The name that it had when it was mapped.</param>
/// <param name="Uuid">The volume's lasting identifier.</param>
/// <param name="State">How its device fares.</param>
public sealed record MappedVolume(VolumeName Name, Guid Uuid, MapState State)
{
    /// <summary>The device, such as <c>/dev/ublkb0</c>; null if there is none.</summary>
    public string? Device { get; init; }

    /// <summary>A link to the device that is the same after each boot; null if the map has none.</summary>
    public string? Link { get; init; }

    /// <summary>The transport; null for a persistent map that is absent and names none.</summary>
    public MapTransport? Via { get; init; }

    /// <summary>Bytes of the device.</summary>
    public long Size { get; init; }

    /// <summary>Bytes of a logical block.</summary>
    public int BlockSize { get; init; }

    /// <summary>The device refuses writes.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>The map comes back after a boot.</summary>
    public bool IsPersistent { get; init; }

    /// <summary>The process that serves the device; null if there is none that the caller can see.</summary>
    public int? ServerProcess { get; init; }

    /// <summary>What is wrong, and what to do; null if nothing is.</summary>
    public string? Problem { get; init; }
}
