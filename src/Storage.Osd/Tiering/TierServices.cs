using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Runs this OSD's moves: one at a time for each object, and each with a limit of time. Their client is made when the
/// first one begins, so an OSD without tiered pools has none.
/// </summary>
/// <param name="state">The OSD's.</param>
/// <param name="random">For the client's id and for generations.</param>
/// <param name="fail">Ends the daemon for an error that nobody expects.</param>
#pragma warning disable CA1001 // Close disposes of the client
internal sealed class TierServices(OsdState state, Random random, Action<Exception> fail) : ITierServices
#pragma warning restore CA1001
{
    // A move waits while one of its PGs cannot serve. It must not keep a client, or its place in the budget, for ever.
    private static readonly TimeSpan s_limitForClients = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(2);

    // Keeps an operation that has to wait again and again from keeping the OSD busy.
    private static readonly TimeSpan s_pauseAfterFailure = TimeSpan.FromMilliseconds(50);

    private readonly Dictionary<(long Owner, string Name), Task> _running = [];
    private readonly Dictionary<(long Owner, string Name), CancellationTokenSource> _limitsOfMoves = [];
    private ObjectClient? _client;
    private ObjectMover? _mover;

    public TierPolicy Policy { get; set; } = null!;

    /// <summary>The objects that this OSD is moving or settling.</summary>
    public int BusyCount => _running.Count;

    /// <summary>Whether a move or a settling of this OSD is under way for an object.</summary>
    public bool IsBusy(PoolInfo pool, ObjectId id) => _running.ContainsKey((pool.OwnerId, id.Name));

    /// <summary>Moves an object in the background; see <see cref="ObjectMover.MoveAsync"/>.</summary>
    /// <param name="from">The tier that has it.</param>
    /// <param name="id">The object.</param>
    /// <param name="to">The pool of another tier.</param>
    /// <param name="claim">Comes to <see cref="TierPolicy.Admits"/> there.</param>
    /// <param name="done">Called later, unless the daemon has ended.</param>
    /// <param name="endsDispute">See <see cref="ObjectMover.EndDisputeAsync"/>.</param>
    public void Move(
        PoolInfo from,
        ObjectId id,
        long to,
        MoveClaim claim,
        Action<MoveResult> done,
        bool endsDispute = false
    ) =>
        Start(
            from,
            id,
            s_limit,
            async (mover, stop) =>
            {
                MoveResult result = await mover.MoveAsync(from.OwnerId, id.Name, from.Id, to, claim, stop);
                return
                    endsDispute
                    && result.Outcome == MoveOutcome.Disputed
                    && await mover.EndDisputeAsync(from.OwnerId, id.Name, stop)
                    ? await mover.MoveAsync(from.OwnerId, id.Name, from.Id, to, claim, stop)
                    : result;
            },
            done,
            givesWay: true
        );

    /// <summary>Settles an object in the background; see <see cref="ObjectMover.SettleAsync"/>.</summary>
    /// <param name="pool">One of its tiers.</param>
    /// <param name="id">The object.</param>
    /// <param name="done">Called later, unless the daemon has ended; with true if the object is at rest.</param>
    public void Settle(PoolInfo pool, ObjectId id, Action<bool> done) => Settle(pool, id, s_limit, done);

    public void MoveNow(PoolInfo from, ObjectId id, long to, long? newBytes, Action<bool> done) =>
        Start(
            from,
            id,
            s_limitForClients,
            async (mover, stop) =>
                newBytes is { } bytes
                    ? new MoveResult(await mover.PlaceAsync(from.OwnerId, id.Name, to, bytes, stop))
                    : await mover.MoveAsync(from.OwnerId, id.Name, from.Id, to, new MoveClaim(MoveReason.Urgent), stop),
            result => done(result.Outcome is MoveOutcome.Refused or MoveOutcome.Failed)
        );

    public void SettleNow(PoolInfo pool, ObjectId id, Action<bool> done) =>
        Settle(pool, id, s_limitForClients, isAtRest =>
            state.Loop.Schedule(isAtRest ? TimeSpan.Zero : s_pauseAfterFailure, _ => Tell(done, isAtRest), null)
        );

    // By its timer, because the caller is in the middle of a PG's work.
    public void GiveWay(PoolInfo pool, ObjectId id) =>
        _limitsOfMoves.GetValueOrDefault((pool.OwnerId, id.Name))?.CancelAfter(TimeSpan.Zero);

    /// <summary>The daemon ends.</summary>
    public void Close() => _client?.Dispose();

    private void Settle(PoolInfo pool, ObjectId id, TimeSpan limit, Action<bool> done) =>
        Start(
            pool,
            id,
            limit,
            async (mover, stop) =>
                new MoveResult(
                    await mover.SettleAsync(pool.OwnerId, id.Name, stop) ? MoveOutcome.Moved : MoveOutcome.GaveWay
                ),
            result => done(result.Outcome == MoveOutcome.Moved)
        );

    // Never at once: the caller is in the middle of a PG's work.
    private void Start(
        PoolInfo pool,
        ObjectId id,
        TimeSpan limit,
        Func<ObjectMover, CancellationToken, Task<MoveResult>> work,
        Action<MoveResult> done,
        bool givesWay = false
    )
    {
        (long, string) key = (pool.OwnerId, id.Name);
        Task before = _running.GetValueOrDefault(key, Task.CompletedTask);
        var ended = new TaskCompletionSource();
        _running[key] = ended.Task;
        state.Loop.Post(start => RunAsync().Watch(), null);

        async Task RunAsync()
        {
            try
            {
                using var timeout = new CancellationTokenSource(limit, state.Loop.TimeProvider);
                bool isListed = givesWay && _limitsOfMoves.TryAdd(key, timeout);
                MoveResult result = await WorkAsync(before, work, timeout.Token);
                if (isListed)
                {
                    _limitsOfMoves.Remove(key);
                }

                if (_running.GetValueOrDefault(key) == ended.Task)
                {
                    _running.Remove(key);
                }

                // Not inside the client's code, which has just completed an operation.
                state.Loop.Post(_ => Tell(done, result), null);
                ended.SetResult();
            }
            catch (Exception e)
            {
                fail(e); // does nothing if the daemon has ended, and has disposed of the client
            }
        }
    }

    private async Task<MoveResult> WorkAsync(
        Task before,
        Func<ObjectMover, CancellationToken, Task<MoveResult>> work,
        CancellationToken timeout
    )
    {
        try
        {
            await before.WaitAsync(timeout);
            ObjectDisposedException.ThrowIf(!state.IsRunning, this);
            ObjectMover mover = _mover ??= Connect();
            await _client!.WaitForMapAsync(state.Epoch, timeout);
            return await work(mover, timeout);
        }
        catch (OperationCanceledException) when (timeout.IsCancellationRequested)
        {
            state.RarePaths.Reached(RarePath.MoveTimedOut);
            return new MoveResult(MoveOutcome.GaveWay);
        }
    }

    private void Tell<T>(Action<T> done, T result)
    {
        if (state.IsRunning)
        {
            done(result);
        }
    }

    private ObjectMover Connect()
    {
        ulong id = (ulong)random.NextInt64(1, long.MaxValue);
        ITransport transport = state.Options.ClientTransport?.Invoke(id)
            ?? throw new InvalidOperationException($"{state.Id} has a tiered pool, but no transport for its mover");
        var options = new ClientOptions
        {
            ClientId = id,
            MonitorAddresses = state.Options.MonitorAddresses,
            SeesTrash = true,
        };
        _client = new ObjectClient(state.Loop, transport, options, random);
        return new ObjectMover(_client, random, state.RarePaths.Reached);
    }
}
