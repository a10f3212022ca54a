namespace Storage.Volumes;

/// <summary>Limits that several volumes of a gateway share: those of their namespace. They take turns. For
/// any loop; while a namespace has no limits, its volumes only read this.</summary>
public sealed class GroupLimits
{
    private readonly Lock _lock = new();
    private volatile RateBucket?[] _buckets = new RateBucket?[VolumeLimits.Kinds];
    private volatile int _version;
    private int _waiting;

    /// <summary>The limits as one of the volumes has brought them last.</summary>
    internal VolumeLimits Limits { get; private set; } = VolumeLimits.None;

    /// <summary>Rises when the limits change.</summary>
    internal int Version => _version;

    /// <summary>Volumes with requests that wait.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    /// <summary>What is left of a limit; null if there is none.</summary>
    public RateBucket? this[LimitKind kind] => _buckets[(int)kind];

    /// <summary>Requests of a volume begin to wait, or none of them waits any more.</summary>
    internal void NoteWaiting(bool waits) => Interlocked.Add(ref _waiting, waits ? 1 : -1);

    /// <summary>A volume has read the limits.</summary>
    /// <param name="limits">The limits.</param>
    /// <param name="now">The time.</param>
    internal void Learn(VolumeLimits limits, TimeSpan now)
    {
        lock (_lock)
        {
            if (limits.Packed.AsSpan().SequenceEqual(Limits.Packed))
            {
                return;
            }

            RateBucket?[] buckets = [.. _buckets];
            limits.Renew(buckets, Limits, now);
            Array.ForEach(buckets, bucket => bucket?.Share());
            (_buckets, Limits) = (buckets, limits);
            _version++;
        }
    }
}
