namespace Storage.Volumes;

/// <summary>Limits that several volumes of a gateway share: those of their namespace. They take turns. Loop
/// only.</summary>
public sealed class GroupLimits
{
    private readonly RateBucket?[] _buckets = new RateBucket?[VolumeLimits.Kinds];

    /// <summary>The limits as one of the volumes has brought them last.</summary>
    internal VolumeLimits Limits { get; private set; } = VolumeLimits.None;

    /// <summary>Rises when the limits change.</summary>
    internal int Version { get; private set; }

    /// <summary>Volumes with requests that wait.</summary>
    public int Waiting { get; set; }

    /// <summary>What is left of a limit; null if there is none.</summary>
    public RateBucket? this[LimitKind kind] => _buckets[(int)kind];

    /// <summary>A volume has read the limits.</summary>
    /// <param name="limits">The limits.</param>
    /// <param name="now">The time.</param>
    internal void Learn(VolumeLimits limits, TimeSpan now)
    {
        if (limits.Packed.AsSpan().SequenceEqual(Limits.Packed))
        {
            return;
        }

        limits.Renew(_buckets, Limits, now);
        Limits = limits;
        Version++;
    }
}
