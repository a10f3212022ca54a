using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Saves what is left of unfound objects, one at a time, on the primary. A <see cref="DamageSurvey"/> reads every block
/// on every OSD. If each block can be had after all, recovery tries again. Otherwise clients read the sound bytes
/// meanwhile, and the others are given up: when an operator orders it, or when nothing can bring them back.
/// </summary>
/// <param name="host">For time and counters.</param>
/// <param name="state">The group's.</param>
/// <param name="collector">Asks the OSDs.</param>
/// <param name="writer">Gives bytes up.</param>
/// <param name="copies">Puts blocks back into damaged shards.</param>
/// <param name="rules">Tells whether the <see cref="Mender"/> has tried that already.</param>
/// <param name="snapshots">Knows which objects are still arriving from another tier.</param>
/// <param name="findings">What scrubs have found.</param>
/// <param name="events">Hears what has become of an object.</param>
internal sealed class Salvager(
    IGroupEnvironment host,
    GroupState state,
    RowCollector collector,
    SalvageWriter writer,
    DamagedCopies copies,
    TransferRules rules,
    SnapshotClones snapshots,
    ScrubFindings findings,
    IRecoveryEvents events
)
{
    // Beyond so many objects, only those are surveyed for which a client or an operator asks.
    private const int MostUnasked = 256;

    // Clients wait for so many tries to resolve a case, and get errors from then on.
    private const int AwaitedAttempts = 4;

    private static readonly TimeSpan s_secondReading = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_repeatForClients = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_repeat = TimeSpan.FromMinutes(10);

    private readonly ObjectChanges _changes = new(state);
    private readonly Dictionary<ObjectId, Case> _cases = [];
    private readonly Queue<Case> _due = new();
    private List<SalvageSteps> _members = [];
    private Case? _current;

    private sealed class Case(ObjectId id, PgVersion version)
    {
        public ObjectId Object { get; } = id;

        public PgVersion Version { get; } = version;

        /// <summary>The last survey that has come to its end.</summary>
        public DamageSurvey? Survey { get; set; }

        public TimeSpan SurveyedAt { get; set; } = GroupState.Never;

        /// <summary>Surveys in a row after which the case should have resolved itself.</summary>
        public int Attempts { get; set; }

        /// <summary>Whether the last two surveys have found the same bytes unreadable.</summary>
        public bool IsConfirmed { get; set; }

        public bool IsWanted { get; set; }

        public bool IsOrdered { get; set; }
    }

    /// <summary>Whether all OSDs know lost ranges.</summary>
    public bool IsEnabled => state.Map.Level >= FormatLevel.LostRanges;

    /// <summary>What is left of an object that is missing here; null if that is not known.</summary>
    public DamageSurvey? Find(ObjectId id) =>
        _cases.TryGetValue(id, out Case? known) && IsOpen(known) ? known.Survey : null;

    /// <summary>Somebody waits for an unfound object, which is surveyed ahead of others.</summary>
    /// <returns>Whether it is worth waiting on.</returns>
    public bool Urge(ObjectId id)
    {
        if (!IsEnabled)
        {
            return false;
        }

        Case wanted = Open(id);
        wanted.IsWanted = true;
        return wanted.Survey is null || (wanted.Attempts < AwaitedAttempts && WillResolve(wanted));
    }

    /// <summary>An operator gives up what cannot be read of an unfound object.</summary>
    public void Order(ObjectId id)
    {
        Case ordered = Open(id);
        if (!ordered.IsOrdered)
        {
            (ordered.IsOrdered, ordered.Attempts, ordered.SurveyedAt) = (true, 0, GroupState.Never);
        }
    }

    /// <summary>A survey has turned out to be out of date.</summary>
    public void Forget(DamageSurvey survey)
    {
        if (Find(survey.Object) == survey)
        {
            _cases[survey.Object].Survey = null;
        }
    }

    /// <summary>Another OSD can be asked, or the interval is over: no survey and no order counts any more.</summary>
    public void ForgetAll()
    {
        _cases.Clear();
        _due.Clear();
    }

    public void Tick()
    {
        collector.Tick();
        if (!IsEnabled || state.Phase != GroupPhase.Active || state.Unfound.Count + _cases.Count == 0)
        {
            return;
        }

        foreach (Case closed in _cases.Values.Where(known => !IsOpen(known)).ToArray())
        {
            _cases.Remove(closed.Object);
        }

        foreach (ObjectId id in state.Unfound.TakeWhile(_ => _cases.Count < MostUnasked))
        {
            Open(id);
        }

        _due.Clear();
        foreach (Case due in _cases.Values.Where(IsDue).OrderBy(known => !known.IsWanted).Take(MostUnasked))
        {
            _due.Enqueue(due);
        }

        SurveyNext();
    }

    private Case Open(ObjectId id) =>
        _cases.TryGetValue(id, out Case? known) && IsOpen(known) ? known : _cases[id] = new Case(id, state.Missing[id]);

    private bool IsOpen(Case known) =>
        _cases.GetValueOrDefault(known.Object) == known
        && state.Missing.TryGetValue(known.Object, out PgVersion need)
        && need == known.Version;

    private bool IsDue(Case known)
    {
        if (
            known == _current
            || !IsOpen(known)
            || !state.Unfound.Contains(known.Object)
            || writer.IsBeingWritten(known.Object)
        )
        {
            return false;
        }

        TimeSpan age = host.Now - known.SurveyedAt;
        return known.Survey is not { } survey
            || (
                WillResolve(known)
                    ? age >= s_secondReading * (1 << Math.Clamp(known.Attempts - AwaitedAttempts, 0, 8))
                    : survey.MetDamage && age >= (known.IsWanted ? s_repeatForClients : s_repeat)
            );
    }

    private bool WillResolve(Case known) =>
        known.Survey is { IsCutOff: false, Unreadable.IsEmpty: true }
        || known is { Survey.HasGuessed: true, IsConfirmed: false }
        || MayGiveUp(known);

    private bool MayGiveUp(Case known) =>
        known.Survey is { CanBeWritten: true } survey
        && state.CanWrite
        && (known.IsOrdered || IsBeyondHope(survey))
        && state.UnaskedHolders().Count == 0;

    // Whether waiting, or an operator, could save no more than a salvage does now.
    private bool IsBeyondHope(DamageSurvey survey) =>
        survey is { HasEnoughHolders: true, HasSoundData: true, MetFailingDisk: false }
        && (state.Map.Flags & ClusterFlags.NoRecover) == 0
        && state
            .Peers.Values.Where(state.MayHoldObjects)
            .Select(peer => peer.Osd)
            .Append(state.Self)
            .All(osd => survey.Sources.Exists(held => held.Osd == osd))
        // A stray with a newer shard is about to undo its writes.
        && (
            state.Layout is null
            || survey.Sources.TrueForAll(held => held.Version <= survey.Version || survey.IsHolder(held))
        )
        // A mover would take the copy for complete, and drop the sound original.
        && !survey.Description!.Snapshots.Record.IsArriving
        && !snapshots.Peek(survey.Object.WithSnapshot(ObjectId.NoSnapshot)).Record.IsArriving;

    private void SurveyNext()
    {
        while (_current is null && _due.TryDequeue(out Case? next))
        {
            if (IsDue(next))
            {
                _current = next;
                collector.Collect(next.Object, next.Version, default, collector.SourcesOf(next.Object), OnDescribed);
            }
        }
    }

    private void OnDescribed(List<HeldRows>? answers)
    {
        if (answers is null || !IsOpen(_current!))
        {
            End();
            return;
        }

        var survey = new DamageSurvey(state, _changes, _current!.Object, answers);
        if (survey.Description is not null)
        {
            // Blocks may be rewritten from here on. The comparison that follows also finds the clones that share them.
            events.OnCopying(survey.Object, ReceiptCause.Repair);
            _members = writer.Begin(survey);
        }

        Continue(survey, 0);
    }

    private void Continue(DamageSurvey survey, int firstRow)
    {
        RowRange rows = survey.RowsFrom(firstRow);
        if (rows.IsEmpty)
        {
            Conclude(_current!, survey);
            End();
            return;
        }

        collector.Collect(survey.Object, survey.Version, rows, survey.Sources.Select(held => held.Osd), answers =>
            OnRows(survey, rows, answers)
        );
    }

    private void OnRows(DamageSurvey survey, RowRange rows, List<HeldRows>? answers)
    {
        if (answers is null || !IsOpen(_current!) || !survey.Matches(answers))
        {
            End();
            return;
        }

        using (SolvedRows solved = survey.Solve(rows, answers))
        {
            survey.Add(solved, answers);
            _members.ForEach(member => member.Add(solved, answers));
            if (!rules.UsesMender && survey.MetDamage)
            {
                using SolvedRows guessed = survey.Guess(rows, answers);
                foreach (HeldRows held in answers.Where(held => held.Version == survey.Version))
                {
                    Mend(survey, held, solved, TouchedRange.Nothing, row => solved.LostIn(row) == 0);
                    survey.HasGuessed |= Mend(survey, held, guessed, TouchedRange.Everything, row =>
                        solved.LostIn(row) != 0 && guessed.LostIn(row) == 0
                    );
                }
            }
        }

        Continue(survey, rows.End);
    }

    // The holder takes an uncertain block only if it fits the checksum that it keeps of the damaged one.
    // Returns whether there was any block to offer.
    private bool Mend(
        DamageSurvey survey,
        HeldRows holder,
        SolvedRows solved,
        TouchedRange uncertain,
        Func<int, bool> isSolved
    )
    {
        List<(uint Block, BufferSegment Data)> blocks =
        [
            .. Enumerable
                .Range(solved.Rows.First, solved.Rows.Count)
                .Where(row => !holder.IsSound(row - solved.Rows.First) && isSolved(row))
                .Select(row => ((uint)row, solved.BlockOf(holder.Shard, row))),
        ];
        if (blocks.Count > 0 && holder.Osd == state.Self)
        {
            copies.Mend(state.Self, survey.Object, survey.Version, uncertain, blocks);
        }
        else if (blocks.Count > 0)
        {
            copies.SendBlocks(holder.Osd, OsdMessageType.Mend, survey.Object, survey.Version, uncertain, blocks);
        }

        return blocks.Count > 0;
    }

    private void Conclude(Case known, DamageSurvey survey)
    {
        ObjectId id = known.Object;
        if (survey.Description is not null)
        {
            writer.Finish(survey, _members);
        }

        // A read that has failed once may succeed the next time, and a guess may have mended the block.
        known.IsConfirmed = known.Survey?.Unreadable.IsSameAs(survey.Unreadable) == true;
        (known.Survey, known.SurveyedAt, known.IsWanted) = (survey, host.Now, false);
        known.Attempts = WillResolve(known) ? known.Attempts + 1 : 0;
        if (survey is { IsCutOff: false, Unreadable.IsEmpty: true } && !known.IsOrdered)
        {
            state.Unfound.Remove(id);
            events.OnWanted(id);
        }
        else if (known.IsConfirmed && MayGiveUp(known) && writer.TryCommit(survey, _members))
        {
            host.Reached(RarePath.ObjectSalvaged);
            findings.Forget(id);
            events.OnEnded(goesOn: true);
        }

        events.OnReady(id);
        host.StateChanged();
    }

    private void End()
    {
        _members.ForEach(static member => member.Steps.Clear());
        _members.Clear();
        _current = null;
        SurveyNext();
    }
}
