namespace Storage.MappedVolumes;

/// <summary>Why a volume was not mapped, unmapped or resized.</summary>
public enum MapProblem
{
    /// <summary>The request is wrong.</summary>
    Invalid,

    /// <summary>This machine's kernel cannot do it.</summary>
    NotSupported,

    /// <summary>The monitors or the gateways do not answer; the request may be repeated.</summary>
    Unreachable,

    /// <summary>No such volume or device is mapped.</summary>
    NotMapped,

    /// <summary>The volume is mapped with other options, or several maps have the name.</summary>
    Conflict,

    /// <summary>The device is mounted or open.</summary>
    InUse,

    /// <summary>The map's server has failed.</summary>
    Failed,

    /// <summary>The volume's attachments keep this machine out.</summary>
    Refused,
}

/// <summary>A request of a <see cref="VolumeMapper"/> cannot be met. The message says what to do.</summary>
/// <param name="problem">The kind of the reason.</param>
/// <param name="message">The reason.</param>
public sealed class MapException(MapProblem problem, string message) : IOException(message)
{
    /// <summary>The kind of the reason.</summary>
    public MapProblem Problem => problem;

    /// <summary>A map's server has run, but has not begun to serve in time, as when its pool is still down.</summary>
    internal bool IsSlow { get; init; }
}
