using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>What has come of a move.</summary>
public enum MoveOutcome
{
    /// <summary>The object lives in the other tier.</summary>
    Moved,

    /// <summary>The object is not in the tier that it was to leave, or one of the tiers is gone.</summary>
    NotThere,

    /// <summary>The object or the tiers changed too much meanwhile, or time ran out. A later try may succeed.</summary>
    GaveWay,

    /// <summary>The other tier has no room for the object, or does not want it.</summary>
    Refused,

    /// <summary>The object cannot be read, or the other tier cannot store an object of its size.</summary>
    Failed,

    /// <summary>Two tiers have an object of this name. It does not move until
    /// <see cref="ObjectMover.EndDisputeAsync"/> has dropped one.</summary>
    Disputed,
}

/// <summary>The end of a move.</summary>
/// <param name="Outcome">What has come of it.</param>
/// <param name="Bytes">Bytes of data that it has copied, also in vain.</param>
public readonly record struct MoveResult(MoveOutcome Outcome, long Bytes = 0);

/// <summary>
/// Moves objects between the tiers of a pool, as a client of both. It keeps nothing that a crash could lose: the
/// records in the tiers say how far a move has come, and <see cref="SettleAsync"/> goes on from any of them.
/// <list type="number">
/// <item>The source notes that the object is leaving, under a new generation.</item>
/// <item>The target begins an arriving copy of that generation, and <see cref="ObjectCopy"/> fills it.</item>
/// <item>The source hands over: if the object is unchanged, one write drops it and forwards to the copy.</item>
/// <item><see cref="Settlement"/> confirms the copy, points the directory to it, and removes the source's
/// record.</item>
/// </list>
/// Lives on the loop of its client.
/// </summary>
/// <param name="client">A client with the rights of a node.</param>
/// <param name="random">For generations.</param>
/// <param name="reached">Told of each step that is durable.</param>
public sealed class ObjectMover(IObjectClient client, Random random, Action<RarePath> reached)
{
    private const int MostRounds = 4;
    private const int MostSettlings = 4;

    // Both are whole stripes of 4+2. Nobody waits for a move by heat, so it keeps a disk from clients only briefly.
    private const int PieceBytes = 1 << 20;
    private const int SmallPieceBytes = 256 << 10;

    // Only a mover that dies makes clients wait this long.
    private static readonly TimeSpan s_hold = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_holdForOmap = TimeSpan.FromSeconds(10);

    /// <summary>Moves an object with its clones. Two moves of one object at a time are safe, but may undo each
    /// other.</summary>
    /// <param name="owner">The pool that users know, or any of its tiers.</param>
    /// <param name="name">The object.</param>
    /// <param name="from">The pool of the tier that has it.</param>
    /// <param name="to">The pool of another tier.</param>
    /// <param name="claim">What the target's policy is to know of it.</param>
    /// <param name="cancellation">Gives up, and leaves the rest to <see cref="SettleAsync"/>.</param>
    /// <exception cref="OperationCanceledException">Cancelled.</exception>
    public async Task<MoveResult> MoveAsync(
        long owner,
        string name,
        long from,
        long to,
        MoveClaim claim = default,
        CancellationToken cancellation = default
    )
    {
        if (await FindAsync(owner, name, cancellation) is not { } at || !AreTiers(at.Tiering, from, to))
        {
            return new MoveResult(MoveOutcome.NotThere);
        }

        at.IsUrgent = claim.Reason == MoveReason.Urgent;
        var move = new Move(from, new ObjectPlace(to, NewGeneration()), claim);
        MoveOutcome outcome = await TryAsync(() => HandOverAsync(at, move));

        // Unless a client's write has confirmed the copy first, the records are known without asking.
        bool isSettled =
            outcome == MoveOutcome.Moved
            && await TryAsync(() => FollowAsync(at, move.Records(at.Tiering.Directory))) == MoveOutcome.Moved;
        if (move.NeedsSettling && !isSettled)
        {
            MoveOutcome settling = await RunSettlingAsync(owner, name, endsDispute: false, cancellation);
            outcome = outcome == MoveOutcome.GaveWay && settling == MoveOutcome.Disputed ? settling : outcome;
        }

        return new MoveResult(outcome, move.Copy?.Bytes ?? 0);
    }

    /// <summary>Gives an object that does not exist a place in another tier than the directory, so that the write which
    /// creates it goes there.</summary>
    /// <param name="owner">The pool that users know, or any of its tiers.</param>
    /// <param name="name">The object.</param>
    /// <param name="to">The tier's pool.</param>
    /// <param name="bytes">The data for which the tier must have room.</param>
    /// <param name="cancellation">Gives up, and leaves the rest to <see cref="SettleAsync"/>.</param>
    /// <exception cref="OperationCanceledException">Cancelled.</exception>
    public async Task<MoveOutcome> PlaceAsync(
        long owner,
        string name,
        long to,
        long bytes = 0,
        CancellationToken cancellation = default
    )
    {
        if (await FindAsync(owner, name, cancellation) is not { } at || !AreTiers(at.Tiering, at.Tiering.Directory, to))
        {
            return MoveOutcome.NotThere;
        }

        at.IsUrgent = true;

        // The first write confirms the copy. Until then it is empty, so whoever drops it loses nothing.
        var place = new ObjectPlace(to, NewGeneration());
        var begin = new RecordSwap(default, new TierRecord { Generation = place.Generation, IsArriving = true })
        {
            Bytes = bytes,
        };
        MoveOutcome outcome = await TryAsync(async () =>
            await StepAsync(at, to, begin, RarePath.PlacePrepared)
            && await StepAsync(at, at.Tiering.Directory, new(default, TierRecord.StubTo(place)), RarePath.PlaceEntered)
                ? MoveOutcome.Moved
                : MoveOutcome.GaveWay
        );
        if (outcome == MoveOutcome.GaveWay)
        {
            await SettleAsync(owner, name, cancellation);
        }

        return outcome;
    }

    /// <summary>Finishes or undoes what moves have left of an object, and clears away the records of a removed one. It
    /// is safe at any time, but calls off a move that is under way.</summary>
    /// <param name="owner">The pool that users know, or any of its tiers.</param>
    /// <param name="name">The object.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Whether the object was found at rest, or missing without a trace.</returns>
    /// <exception cref="OperationCanceledException">Cancelled.</exception>
    public async Task<bool> SettleAsync(long owner, string name, CancellationToken cancellation = default) =>
        await RunSettlingAsync(owner, name, endsDispute: false, cancellation) == MoveOutcome.Moved;

    /// <summary>Settles an object, and drops each copy of it that clients do not find. Such a copy was left behind when
    /// its stub was given up as lost, and may have data that exists nowhere else. Only an operator asks for
    /// this.</summary>
    /// <inheritdoc cref="SettleAsync"/>
    public async Task<bool> EndDisputeAsync(long owner, string name, CancellationToken cancellation = default) =>
        await RunSettlingAsync(owner, name, endsDispute: true, cancellation) == MoveOutcome.Moved;

    // Moved stands for "at rest".
    private async Task<MoveOutcome> RunSettlingAsync(
        long owner,
        string name,
        bool endsDispute,
        CancellationToken cancellation
    )
    {
        for (int i = 0; i < MostSettlings && await FindAsync(owner, name, cancellation) is { } at; i++)
        {
            if (
                await TryAsync(() => TrySettleAsync(at, endsDispute))
                is (MoveOutcome.Moved or MoveOutcome.Disputed)
                    and var end
            )
            {
                return end;
            }
        }

        return MoveOutcome.GaveWay;
    }

    private static bool AreTiers(PoolTiering tiering, long from, long to) =>
        from != to && tiering.IndexOf(from) >= 0 && tiering.IndexOf(to) >= 0;

    private static async Task<MoveOutcome> TryAsync(Func<Task<MoveOutcome>> work)
    {
        try
        {
            return await work();
        }
        catch (ObjectOperationException e)
        {
            return e.Result switch
            {
                ResultCode.NoSpace => MoveOutcome.Refused,
                ResultCode.Moved or ResultCode.NotFound or ResultCode.NoSuchPool => MoveOutcome.GaveWay,
                _ => MoveOutcome.Failed,
            };
        }
    }

    private ulong NewGeneration() =>
        (ulong)random.NextInt64((long)TierRecord.Placeholder.Generation + 1, long.MaxValue);

    private async Task<TierObject?> FindAsync(long owner, string name, CancellationToken cancellation) =>
        (await client.WaitForMapAsync(Epoch.None, cancellation)).FindPool(owner)?.Tiering is { } tiering
            ? new TierObject(client, tiering, name, cancellation)
            : null;

    private async Task<bool> StepAsync(TierObject at, long tier, RecordSwap swap, RarePath step)
    {
        bool isDone = await at.TrySwapAsync(tier, swap);
        if (isDone)
        {
            reached(step);
        }

        return isDone;
    }

    private async Task<MoveOutcome> HandOverAsync(TierObject at, Move move)
    {
        (long directory, ObjectPlace target) = (at.Tiering.Directory, move.Target);
        ObjectOutline known = await at.OutlineAsync(move.From);
        if (known.Record.Generation == 0)
        {
            return MoveOutcome.NotThere;
        }

        // Moves begin only at rest, so a chain of forwards never grows beyond two.
        move.NeedsSettling = true;
        move.Source = new ObjectPlace(move.From, known.Record.Generation);
        TierRecord stub = TierRecord.StubTo(move.Source);
        TierRecord leaving = known.Record with { Leaving = target.Generation };
        TierRecord before = target.Pool == directory ? stub : default;
        var begin = new RecordSwap(
            before,
            move.Arriving = before with { Generation = target.Generation, IsArriving = true }
        )
        {
            Bytes = known.Size,
            Claim = move.Claim,
        };
        if (
            !known.Record.IsAtRest
            || known.IsEmpty
            || (move.From != directory && (await at.OutlineAsync(directory)).Record != stub)
            || !await StepAsync(at, move.From, new RecordSwap(known.Record, leaving), RarePath.MoveAnnounced)
            || !await StepAsync(at, target.Pool, begin, RarePath.MoveBegun)
        )
        {
            return MoveOutcome.GaveWay;
        }

        known = await at.OutlineAsync(move.From);
        bool isByHeat = move.Claim.Reason is MoveReason.Promotion or MoveReason.Demotion;
        move.Copy = new ObjectCopy(at, move.Source, target, isByHeat ? SmallPieceBytes : PieceBytes);
        await move.Copy.CopyAllAsync(known);
        reached(RarePath.MoveCopied);
        return await CatchUpAsync(at, move, known, new RecordSwap(leaving, new TierRecord { Forward = target }));
    }

    // The first round holds nobody up. If writes keep coming, the later ones make them wait for what little is left.
    private async Task<MoveOutcome> CatchUpAsync(TierObject at, Move move, ObjectOutline known, RecordSwap handOver)
    {
        for (int round = 0; round < MostRounds; round++)
        {
            TimeSpan hold =
                round == 0 ? default
                : move.Copy!.HasOmap ? s_holdForOmap
                : s_hold;
            ObjectOutline now = await at.OutlineAsync(move.From, known.Version, hold);
            if (now.Record != handOver.Expected || now.Version == PgVersion.Zero)
            {
                return MoveOutcome.GaveWay; // the move was called off, or no version could guard the handover
            }

            // Writing all of it again would end its sharing with its newest clone.
            bool isReplaced = now.Written?.Contains(TouchedRange.Everything) ?? true;
            if (!now.HasHistoryOf(known) || (isReplaced && now.Set.Clones.Length > 0))
            {
                return MoveOutcome.GaveWay;
            }

            bool wasWritten = now.Version != known.Version;
            known = now;
            if (wasWritten)
            {
                await move.Copy!.CatchUpAsync(now);
                reached(RarePath.MoveCaughtUp);
            }

            if (wasWritten && round == 0)
            {
                continue;
            }

            ObjectOutline copy = await at.OutlineAsync(move.Target.Pool);
            if (
                copy.Record == move.Arriving
                && ObjectCopy.Matches(copy, now)
                && await StepAsync(
                    at,
                    move.From,
                    handOver with
                    {
                        IfVersion = now.Version.Number,
                    },
                    RarePath.MoveHandedOver
                )
            )
            {
                return MoveOutcome.Moved;
            }
        }

        return MoveOutcome.GaveWay;
    }

    private async Task<MoveOutcome> TrySettleAsync(TierObject at, bool endsDispute)
    {
        // Records that are the same in two passes were all there at once.
        var records = new SortedDictionary<long, TierRecord>();
        var empty = new HashSet<long>();
        var versions = new Dictionary<long, ulong>();
        for (int pass = 0; pass < 2; pass++)
        {
            foreach (PoolTier tier in at.Tiering.Tiers)
            {
                ObjectOutline outline = await at.OutlineAsync(tier.Pool);
                if (!records.TryAdd(tier.Pool, outline.Record) && records[tier.Pool] != outline.Record)
                {
                    return MoveOutcome.GaveWay;
                }

                versions.TryAdd(tier.Pool, outline.Version.Number);

                _ = outline.IsEmpty ? empty.Add(tier.Pool) : empty.Remove(tier.Pool);
            }
        }

        return await FollowAsync(
            at,
            new Settlement(at.Tiering.Directory, records, empty) { DropsRivalsAt = endsDispute ? versions : null }
        );
    }

    private async Task<MoveOutcome> FollowAsync(TierObject at, Settlement settlement)
    {
        while (settlement.Next() is var (tier, swap, step))
        {
            if (!await StepAsync(at, tier, swap, step))
            {
                return MoveOutcome.GaveWay;
            }

            settlement.Apply(tier, swap);
        }

        return settlement.IsDisputed ? MoveOutcome.Disputed : MoveOutcome.Moved;
    }

    private sealed record Move(long From, ObjectPlace Target, MoveClaim Claim)
    {
        public ObjectPlace Source { get; set; }

        public TierRecord Arriving { get; set; }

        public ObjectCopy? Copy { get; set; }

        /// <summary>A record may be other than that of an object at rest.</summary>
        public bool NeedsSettling { get; set; }

        /// <summary>The records just after the source has handed over.</summary>
        public Settlement Records(long directory) =>
            new(
                directory,
                new SortedDictionary<long, TierRecord>
                {
                    [directory] = TierRecord.StubTo(Source),
                    [From] = new TierRecord { Forward = Target },
                    [Target.Pool] = Arriving,
                },
                []
            );
    }
}
