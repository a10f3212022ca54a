namespace Storage.Reactor.Native;

/// <summary>
/// Two queues between a loop and whoever carries out its operations: entries go in, completions come out, in the form
/// of io_uring. Made by any thread, used by the one that calls <see cref="Enable"/>.
/// </summary>
internal abstract unsafe class IoRing : IDisposable
{
    public const byte OpNop = 0,
        OpReadv = 1,
        OpWritev = 2,
        OpFsync = 3,
        OpPollAdd = 6,
        OpSendMsg = 9,
        OpRecvMsg = 10,
        OpAccept = 13,
        OpAsyncCancel = 14,
        OpConnect = 16,
        OpFallocate = 17,
        OpRead = 22,
        OpWrite = 23,
        OpCommand = 46; // IORING_OP_URING_CMD

    public const uint CqeMore = 1 << 1;
    public const uint CancelAll = 1 << 0,
        CancelFd = 1 << 1,
        CancelAny = 1 << 2;
    public const uint FsyncDataOnly = 1;
    public const ushort AcceptMultishot = 1,
        PollFirst = 1;
    public const uint PollMultishot = 1;
    public const byte SkipSuccess = 1 << 6;

    /// <summary>In <see cref="Sqe.Offset"/> of a read: the descriptor is no file but something that has bytes when it
    /// is readable.</summary>
    public const ulong NoOffset = ulong.MaxValue;

    /// <summary>Whether one entry may accept many connections, and one cancel all that a descriptor has under way
    /// (io_uring of Linux 5.19).</summary>
    public abstract bool SupportsMany { get; }

    /// <summary>Whether receiving may be told to wait for data before it tries.</summary>
    public abstract bool SupportsPollFirst { get; }

    /// <summary>Whether completions show without a call to <see cref="Enter"/>, so that watching for them
    /// pays.</summary>
    public abstract bool CanSpin { get; }

    /// <summary>Whether a sleep in <see cref="Enter"/> is a wait for a disk, which Linux counts as iowait.</summary>
    public bool WaitsForDisk { get; set; }

    /// <summary>Entries written and not yet handed over.</summary>
    public abstract uint Unsubmitted { get; }

    /// <summary>True if there are completions, or work for this ring, that need a call to
    /// <see cref="Enter"/>.</summary>
    public abstract bool NeedsEnter { get; }

    /// <summary>True if completions are ready.</summary>
    public abstract bool HasCompletions { get; }

    /// <summary>Completions that are ready now.</summary>
    public abstract uint Ready { get; }

    /// <summary>Starts the ring; from here on it belongs to the calling thread.</summary>
    public abstract void Enable();

    /// <summary>The next free submission entry, zeroed; null if the ring is full.</summary>
    public abstract Sqe* TryNext();

    /// <summary>Lets the entry that was written last be carried out first, where that is cheap; the others keep their
    /// order. Pointers to entries are void afterwards.</summary>
    public virtual void HurryLast() { }

    /// <summary>Submits what was written and takes in completions.</summary>
    /// <param name="wait">Sleep until there is a completion.</param>
    /// <param name="timeout">Longest sleep; null is forever.</param>
    /// <returns>0, or the errno; ETIME and EINTR are ordinary.</returns>
    public abstract int Enter(bool wait, TimeSpan? timeout);

    /// <summary>Takes the oldest completion.</summary>
    public abstract bool TryTake(out Cqe cqe);

    /// <inheritdoc/>
    public abstract void Dispose();
}
