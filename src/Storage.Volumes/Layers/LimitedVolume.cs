using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Holds requests back so that clients stay within the <see cref="VolumeLimits"/> of the volume's header, as it was
/// last read. Writes keep their order, so that one which a client has sent again after its connection broke never
/// overtakes a newer one. What only asks or flushes is never held back. A request that waits for its turn looks at its
/// cancellation when the turn has come.
/// </summary>
/// <param name="below">The volume.</param>
/// <param name="time">The loop's clock.</param>
/// <param name="load">Where waiting is counted.</param>
/// <param name="group">Limits that it shares with others; null for none.</param>
public sealed class LimitedVolume(IVolume below, TimeProvider time, VolumeLoad load, GroupLimits? group = null)
    : VolumeLayer(below)
{
    private static readonly TimeSpan s_shortestPause = TimeSpan.FromMilliseconds(1); // the loop's resolution

    private readonly RateBucket?[] _buckets = new RateBucket?[VolumeLimits.Kinds];
    private readonly Lane _reads = new();
    private readonly Lane _writes = new();
    private readonly Stack<Turn> _free = new();
    private VolumeLimits _limits = VolumeLimits.None;
    private VolumeLimits _groupLimits = VolumeLimits.None;
    private int _groupVersion;
    private bool _isInLine; // counted among those of the group that wait
    private RateBucket? _share;
    private ITimer? _timer;
    private ulong _lastTicket;
    private bool _pumping;

    /// <inheritdoc/>
    public override bool IsHoldingBack => _reads.Waiting.Count + _writes.Waiting.Count > 0;

    /// <summary>Makes the cancellation of a change mean that its sender has withdrawn it. If the change has not begun,
    /// it ends with <see cref="ResultCode.IoError"/>. If it has, it goes on, so that its end can be awaited.</summary>
    public bool CancelsOnlyWaiting { get; set; }

    // The same for all that share a limit.
    private TimeSpan Now => time.GetElapsedTime(0);

    private bool HasNewLimits =>
        !ReferenceEquals(_limits, Info.Limits)
        || (group is not null && (_groupVersion != group.Version || !ReferenceEquals(_groupLimits, Info.GroupLimits)));

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    ) =>
        MayGo(_reads, length)
            ? Below.ReadAsync(offset, length, into, cancellation)
            : ReadLaterAsync(offset, length, into, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    ) =>
        IsWithdrawn(cancellation) ? new(ResultCode.IoError)
        : MayGo(_writes, data.Length) ? Below.WriteAsync(offset, data, Onward(cancellation))
        : WriteLaterAsync(offset, data, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) =>
        IsWithdrawn(cancellation) ? new(ResultCode.IoError)
        : MayGo(_writes, BytesOfZeroes(length, keepAllocated))
            ? Below.ZeroAsync(offset, length, keepAllocated, Onward(cancellation))
        : ZeroLaterAsync(offset, length, keepAllocated, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    ) =>
        IsWithdrawn(cancellation) ? new(ResultCode.IoError)
        : MayGo(_writes, 0) ? Below.DiscardAsync(offset, length, Onward(cancellation))
        : DiscardLaterAsync(offset, length, cancellation);

    /// <summary>Holds the volume to a rate for the sake of others' guarantees, beside its limits.</summary>
    /// <param name="perSecond">Operations of up to <see cref="Guarantees.OperationBytes"/>; 0 lets it go.</param>
    internal void GiveWay(double perSecond)
    {
        if (perSecond > 0 && _share is not null)
        {
            _share.Change(perSecond, Now);
        }
        else if (perSecond > 0 || _share is not null)
        {
            _share = perSecond > 0 ? new RateBucket(new RateLimit((long)perSecond), Now) : null;
            UseBuckets();
        }

        Pump();
    }

    /// <summary>Waits until the writes that are held back now have begun, so that a flush covers them. It counts
    /// against no limit.</summary>
    public async ValueTask WhenWritesHaveBegunAsync()
    {
        if (_writes.Waiting.Count > 0)
        {
            await WaitAsync(_writes, Turn.NoRequest, default);
        }
    }

    /// <summary>Counts a read or a write that takes another way to the volume, and waits until it is its turn or
    /// nobody waits for an answer any more.</summary>
    /// <param name="isWrite">False for a read.</param>
    /// <param name="bytes">Its length, not negative.</param>
    public async ValueTask CountAsync(bool isWrite, int bytes)
    {
        Lane lane = isWrite ? _writes : _reads;
        if (!MayGo(lane, bytes))
        {
            await WaitAsync(lane, bytes, default);
        }
    }

    /// <summary>The header was read again: what waits may go sooner.</summary>
    public void LookAgain() => Pump();

    /// <summary>Nobody waits for an answer any more: requests that have not begun end with
    /// <see cref="ResultCode.IoError"/>, as if they had never been sent.</summary>
    public void GiveUpWaiting()
    {
        while (_reads.Waiting.TryDequeue(out Turn? turn) || _writes.Waiting.TryDequeue(out turn))
        {
            turn.Come(false);
        }

        TellGroup();
    }

    /// <summary>Ends the waiting changes that their senders have withdrawn; see <see cref="CancelsOnlyWaiting"/>.
    /// </summary>
    public void DropWithdrawn()
    {
        ILookup<bool, Turn> byWithdrawal = _writes.Waiting.ToLookup(turn => IsWithdrawn(turn.Cancellation));
        _writes.Waiting.Clear();
        byWithdrawal[false].ToList().ForEach(_writes.Waiting.Enqueue);
        TellGroup();
        byWithdrawal[true].ToList().ForEach(turn => turn.Come(false));
    }

    private bool IsWithdrawn(CancellationToken cancellation) =>
        CancelsOnlyWaiting && cancellation.IsCancellationRequested;

    private CancellationToken Onward(CancellationToken cancellation) => CancelsOnlyWaiting ? default : cancellation;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ResultCode> ReadLaterAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation
    ) =>
        await WaitAsync(_reads, length, cancellation)
            ? await Below.ReadAsync(offset, length, into, cancellation)
            : ResultCode.IoError;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ResultCode> WriteLaterAsync(long offset, BufferSegment data, CancellationToken cancellation)
    {
        data.Buffer?.Retain();
        try
        {
            return await WaitAsync(_writes, data.Length, cancellation)
                ? await Below.WriteAsync(offset, data, Onward(cancellation))
                : ResultCode.IoError;
        }
        finally
        {
            data.Buffer?.Release();
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ResultCode> ZeroLaterAsync(
        long offset,
        long length,
        bool keepAllocated,
        CancellationToken cancellation
    ) =>
        await WaitAsync(_writes, BytesOfZeroes(length, keepAllocated), cancellation)
            ? await Below.ZeroAsync(offset, length, keepAllocated, Onward(cancellation))
            : ResultCode.IoError;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ResultCode> DiscardLaterAsync(long offset, long length, CancellationToken cancellation) =>
        await WaitAsync(_writes, 0, cancellation)
            ? await Below.DiscardAsync(offset, length, Onward(cancellation))
            : ResultCode.IoError;

    // Zeroes that are stored count as data; a hole is one operation however long it is.
    private long BytesOfZeroes(long length, bool keepAllocated) => keepAllocated || !Below.ZeroesFast ? length : 0;

    private bool MayGo(Lane lane, long bytes)
    {
        if (HasNewLimits)
        {
            Pump();
        }

        if (lane.Waiting.Count > 0)
        {
            return false;
        }

        if (lane.IsLimited)
        {
            if (lane.WaitAt(Now) > TimeSpan.Zero)
            {
                return false;
            }

            lane.Take(bytes);
        }

        return true;
    }

    // True when the request may begin; false if nobody wants it any more.
    private ValueTask<bool> WaitAsync(Lane lane, long bytes, CancellationToken cancellation)
    {
        Turn turn = _free.TryPop(out Turn? pooled) ? pooled : new Turn(_free);
        turn.Ticket = ++_lastTicket;
        turn.Bytes = bytes;
        turn.Cancellation = cancellation;
        turn.Since = Now;
        lane.Waiting.Enqueue(turn);
        TellGroup();
        if (lane.Waiting.Count == 1 && !_pumping)
        {
            WakeAfter(NextAt(turn.Since, out _));
        }

        return turn.Task;
    }

    // Lets go what may go, in the order in which it came, and wakes up for the next.
    private void Pump()
    {
        if (_pumping)
        {
            return; // a request that was let go brought the next
        }

        _pumping = true;
        Learn();
        bool hasServed = false;
        TimeSpan now = Now,
            wait;
        while ((wait = NextAt(now, out Lane lane)) == TimeSpan.Zero)
        {
            Turn turn = lane.Waiting.Dequeue();
            if (turn.Bytes != Turn.NoRequest)
            {
                lane.Take(turn.Bytes);
                hasServed = true;
                load.NoteHeldBack(now - turn.Since);
            }

            turn.Come(true);
        }

        _pumping = false;
        TellGroup();
        if (hasServed && group is { Waiting: > 1 } && wait != TimeSpan.MaxValue)
        {
            // Those who wait for the same limit wake up before this one, and have their turn.
            TimeSpan turns = s_shortestPause * group.Waiting;
            wait = wait > turns ? wait : turns;
        }

        WakeAfter(wait);
    }

    private void TellGroup()
    {
        if (group is not null && IsHoldingBack != _isInLine)
        {
            _isInLine = !_isInLine;
            group.NoteWaiting(_isInLine);
        }
    }

    private void WakeAfter(TimeSpan wait)
    {
        if (wait != TimeSpan.MaxValue)
        {
            _timer ??= time.CreateTimer(
                static volume => ((LimitedVolume)volume!).Pump(),
                this,
                Timeout.InfiniteTimeSpan,
                Timeout.InfiniteTimeSpan
            );
            _timer.Change(wait > s_shortestPause ? wait : s_shortestPause, Timeout.InfiniteTimeSpan);
        }
    }

    // How long until a request may go, and in which lane it waits; MaxValue if there is none.
    private TimeSpan NextAt(TimeSpan now, out Lane lane)
    {
        TimeSpan read = _reads.Waiting.Count > 0 ? _reads.WaitAt(now) : TimeSpan.MaxValue;
        TimeSpan write = _writes.Waiting.Count > 0 ? _writes.WaitAt(now) : TimeSpan.MaxValue;
        bool readFirst =
            read < write
            || (
                read == write
                && read != TimeSpan.MaxValue
                && _reads.Waiting.Peek().Ticket < _writes.Waiting.Peek().Ticket
            );
        lane = readFirst ? _reads : _writes;
        return readFirst ? read : write;
    }

    private void Learn()
    {
        if (!HasNewLimits)
        {
            return;
        }

        VolumeLimits limits = Info.Limits;
        limits.Renew(_buckets, _limits, Now);
        _limits = limits;
        if (group is not null)
        {
            if (!ReferenceEquals(_groupLimits, Info.GroupLimits))
            {
                _groupLimits = Info.GroupLimits;
                group.Learn(_groupLimits, Now);
            }

            _groupVersion = group.Version;
        }

        UseBuckets();
    }

    private void UseBuckets()
    {
        Use(_reads, LimitKind.ReadOperations, LimitKind.ReadBytes);
        Use(_writes, LimitKind.WriteOperations, LimitKind.WriteBytes);
    }

    private void Use(Lane lane, LimitKind operations, LimitKind bytes) =>
        lane.Use(
            [
                (_buckets[(int)LimitKind.Operations], _limits.OperationBytes),
                (_buckets[(int)operations], _limits.OperationBytes),
                (group?[LimitKind.Operations], group?.Limits.OperationBytes ?? 0),
                (group?[operations], group?.Limits.OperationBytes ?? 0),
                (_share, Guarantees.OperationBytes),
            ],
            [_buckets[(int)LimitKind.Bytes], _buckets[(int)bytes], group?[LimitKind.Bytes], group?[bytes]]
        );

    /// <summary>Reads or writes: those that wait, and the limits that hold for them.</summary>
    private sealed class Lane
    {
        // Each with the size from which on a request counts as several; 0 if none does.
        private (RateBucket Bucket, long OperationBytes)[] _operations = [];
        private RateBucket[] _bytes = [];

        public Queue<Turn> Waiting { get; } = new();

        public bool IsLimited => _operations.Length + _bytes.Length > 0;

        public void Use((RateBucket? Bucket, long OperationBytes)[] operations, RateBucket?[] bytes)
        {
            _operations =
            [
                .. operations
                    .Where(limit => limit.Bucket is not null)
                    .Select(limit => (limit.Bucket!, limit.OperationBytes)),
            ];
            _bytes = [.. bytes.OfType<RateBucket>()];
        }

        public TimeSpan WaitAt(TimeSpan now)
        {
            TimeSpan wait = TimeSpan.Zero;
            foreach ((RateBucket bucket, _) in _operations)
            {
                wait = Longer(wait, bucket.WaitAt(now));
            }

            foreach (RateBucket bucket in _bytes)
            {
                wait = Longer(wait, bucket.WaitAt(now));
            }

            return wait;
        }

        public void Take(long bytes)
        {
            foreach ((RateBucket bucket, long operationBytes) in _operations)
            {
                bucket.Take(operationBytes > 0 && bytes > operationBytes ? (double)bytes / operationBytes : 1);
            }

            foreach (RateBucket bucket in _bytes)
            {
                bucket.Take(bytes);
            }
        }

        private static TimeSpan Longer(TimeSpan one, TimeSpan other) => one > other ? one : other;
    }

    /// <summary>A request that waits. Pooled; continues inline, so that writes go on in their order.</summary>
    private sealed class Turn(Stack<Turn> free) : IValueTaskSource<bool>
    {
        /// <summary>The <see cref="Bytes"/> of a turn that only waits for those before it.</summary>
        public const long NoRequest = -1;

        private ManualResetValueTaskSourceCore<bool> _core;

        public ulong Ticket { get; set; }

        public long Bytes { get; set; }

        public TimeSpan Since { get; set; }

        public CancellationToken Cancellation { get; set; }

        public ValueTask<bool> Task => new(this, _core.Version);

        public void Come(bool wanted) => _core.SetResult(wanted);

        public bool GetResult(short token)
        {
            bool wanted = _core.GetResult(token);
            _core.Reset();
            free.Push(this);
            return wanted;
        }

        public ValueTaskSourceStatus GetStatus(short token) => _core.GetStatus(token);

        public void OnCompleted(
            Action<object?> continuation,
            object? state,
            short token,
            ValueTaskSourceOnCompletedFlags flags
        ) =>
            _core.OnCompleted(
                continuation,
                state,
                token,
                flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext
            );
    }
}
