using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Why an operation waits.</summary>
internal enum WaitReason : byte
{
    /// <summary>The PG does not serve, or takes no writes.</summary>
    Group,

    /// <summary>Earlier operations on its object wait.</summary>
    Turn,

    /// <summary>The store is reading metadata that it needs.</summary>
    Fetch,

    /// <summary>An object is missing on a member, or is being copied or compared.</summary>
    Recovery,

    /// <summary>The primary has no read lease.</summary>
    Lease,

    /// <summary>Other OSDs are reading rows of its object for an earlier operation.</summary>
    Rows,

    /// <summary>The read has failed while rows of its object are being gathered; it stays ahead of later operations.
    /// </summary>
    Gathering,

    /// <summary>The write needs old blocks of other shards, which have yet to be asked for.</summary>
    OldBlocks,

    /// <summary>The disk is about to get back what was freed.</summary>
    Space,

    /// <summary>No copy could be read, and trying again at once would only keep the disks busy.</summary>
    Pause,

    /// <summary>A mover is at its object already.</summary>
    Mover,

    /// <summary>Its object is to move to another tier, or to get a place there.</summary>
    Move,

    /// <summary>All tiers are to be asked where its object lies.</summary>
    Settling,
}

/// <summary>What the mover has reported for which an operation has just waited.</summary>
internal enum MoverReport : byte
{
    /// <summary>The operation has not waited for a mover, or that has reached no result.</summary>
    None,

    /// <summary>All tiers were asked, and the object's records are right.</summary>
    Settled,

    /// <summary>The other tier has no room for the object.</summary>
    NoRoom,
}

/// <summary>What becomes of a client's operation that does not run now. A gate returns null to let the operation pass.
/// Only the <see cref="OperationQueue"/> acts on a verdict.</summary>
internal abstract record Verdict
{
    private static readonly Wait[] s_waits = Array.ConvertAll(Enum.GetValues<WaitReason>(), reason => new Wait(reason));

    /// <summary>The client is told to send it again, by the newest map.</summary>
    public static readonly Verdict Dropped = new Drop();

    /// <summary>It goes to the PG that its object belongs to since a split.</summary>
    public static readonly Verdict Rerouted = new Reroute();

    /// <summary>It has its answer, with the results of its steps, and has changed nothing.</summary>
    public static readonly Verdict Finished = new Finish();

    public static Verdict WaitFor(WaitReason reason) => s_waits[(int)reason];

    public static Verdict WaitForRecovery(ObjectId wanted) => new Wait(WaitReason.Recovery) { Wanted = wanted };

    /// <summary>It is judged again from the first gate when the reason has ended.</summary>
    public sealed record Wait(WaitReason Reason) : Verdict
    {
        /// <summary>For <see cref="WaitReason.Recovery"/>: its own object, or a clone of that.</summary>
        public ObjectId? Wanted { get; init; }

        /// <summary>For <see cref="WaitReason.Move"/>: the pool of the other tier.</summary>
        public long Tier { get; init; }

        /// <summary>For the move of a missing object: the data for which its place must have room.</summary>
        public long? NewBytes { get; init; }
    }

    /// <summary>It is answered at once, with a result that tells nothing about its object's state.</summary>
    public sealed record Refuse(ResultCode Result) : Verdict;

    /// <summary>It is answered as soon as the writes to its object are durable, on which the result rests.</summary>
    public sealed record Answer(ResultCode Result) : Verdict;

    public sealed record Finish : Verdict;

    public sealed record Drop : Verdict;

    public sealed record Reroute : Verdict;
}
