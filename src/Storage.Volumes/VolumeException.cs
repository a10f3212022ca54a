using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Block;

/// <summary>What is wrong with a request about a volume.</summary>
public enum VolumeProblem
{
    /// <summary>The name has not the form of one, or the size is not allowed.</summary>
    Invalid,

    /// <summary>No such pool, volume or snapshot.</summary>
    NotFound,

    /// <summary>The name is taken.</summary>
    Exists,

    /// <summary>Somebody else changed the volume meanwhile; look again and retry.</summary>
    Conflict,

    /// <summary>The volume or snapshot is being removed.</summary>
    Removing,

    /// <summary>The volume has snapshots, which go first.</summary>
    HasSnapshots,

    /// <summary>Somebody else has the volume or the snapshot open, holds the exclusive lock, or changes the volume as a
    /// whole.</summary>
    InUse,

    /// <summary>A rollback was interrupted, and has to be repeated before the volume can be used.</summary>
    Interrupted,

    /// <summary>The cluster, a disk or the pool is full; a write may be repeated once there is space.</summary>
    Full,

    /// <summary>The volume was removed, or taken over by another program while this one showed no sign of life. Open it
    /// again.</summary>
    Lost,

    /// <summary>No copy of the data can be read.</summary>
    Unreadable,
}

/// <summary>A request about a volume cannot be met; the message says why in terms of what was asked.</summary>
public sealed class VolumeException : IOException
{
    /// <summary>Creates the exception.</summary>
    public VolumeException()
        : this(VolumeProblem.Invalid, "invalid request") { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">What is wrong.</param>
    public VolumeException(string message)
        : this(VolumeProblem.Invalid, message) { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">What is wrong.</param>
    /// <param name="inner">The cause.</param>
    public VolumeException(string message, Exception inner)
        : base(message, inner) => Problem = VolumeProblem.Invalid;

    /// <summary>Creates the exception.</summary>
    /// <param name="problem">What kind of problem.</param>
    /// <param name="message">What is wrong.</param>
    public VolumeException(VolumeProblem problem, string message)
        : base(message) => Problem = problem;

    /// <summary>What kind of problem.</summary>
    public VolumeProblem Problem { get; }

    /// <summary>A passphrase was wrong, or a key command has failed. Each further try is expensive.</summary>
    [Experimental(NoPromise.Id)]
    public bool IsKeyFailure { get; init; }

    /// <summary>What is full is a namespace, and neither a pool nor a disk.</summary>
    internal bool IsOverQuota { get; init; }
}
