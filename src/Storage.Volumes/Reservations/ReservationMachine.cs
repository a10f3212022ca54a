namespace Storage.Volumes;

/// <summary>
/// The rules of reservations, for SCSI (SPC-4, with RESERVE(6) as SPC-2 has it) and NVMe alike. It does no I/O. A
/// command that changes nothing returns the state that it was given; every other one raises the revision by one.
/// </summary>
public static class ReservationMachine
{
    /// <summary>Carries out a host's command.</summary>
    /// <param name="state">The state before it.</param>
    /// <param name="sender">The session that has sent it, as it would be recorded by RESERVE(6).</param>
    /// <param name="command">The command.</param>
    /// <returns>The outcome, and the state after it.</returns>
    public static (ReservationOutcome Outcome, ReservationState After) Apply(
        ReservationState state,
        UnitReservation sender,
        ReservationCommand command
    )
    {
        (ReservationOutcome outcome, ReservationState after) = Decide(state, sender, command);
        return (outcome, ReferenceEquals(after, state) ? state : Revised(after));
    }

    /// <summary>Removes everything for an operator. The registrants are told as if a host had cleared.</summary>
    public static ReservationState ClearAll(ReservationState state) =>
        state.UnitHolder is not null ? EndUnitReservation(state)
        : state.Registrations.IsEmpty ? state
        : Revised(Clear(state, null));

    /// <summary>Ends a reservation by RESERVE(6) whose session is gone. If the session lives after all, because its
    /// gateway had only stood still, its commands are aborted and it learns of a reset.</summary>
    public static ReservationState EndUnitReservation(ReservationState state, bool tellsHolder = true)
    {
        if (state.UnitHolder is not { } unit)
        {
            return state;
        }

        state = state with { UnitHolder = null };
        return Revised(tellsHolder ? Post(state, [unit.Nexus], ReservationNotice.Reset, aborts: true) : state);
    }

    private static (ReservationOutcome, ReservationState) Decide(
        ReservationState state,
        UnitReservation sender,
        ReservationCommand command
    )
    {
        switch (command.Action)
        {
            case ReservationAction.Reset:
                var reset = new PostedNotice(
                    state.Revision + 1,
                    ReservationNotice.Reset,
                    true,
                    PostedNotice.Everybody,
                    0
                );
                return Ok(Post(state with { UnitHolder = null }, [reset]));
            case ReservationAction.ReserveUnit or ReservationAction.ReleaseUnit:
                return ChangeUnit(state, sender, reserves: command.Action == ReservationAction.ReserveUnit);
            case var _ when state.UnitHolder is not null:
                return (ReservationOutcome.Conflict, state); // also for the holder
            case ReservationAction.Register
            or ReservationAction.RegisterNew
            or ReservationAction.Replace
            or ReservationAction.Unregister:
                return Register(state, sender.Nexus, command);
        }

        if (state.Find(sender.Nexus) is not { } own || own.Key != command.Key)
        {
            return (ReservationOutcome.Conflict, state);
        }

        return command.Action switch
        {
            ReservationAction.Reserve => Reserve(state, own, command.Type),
            ReservationAction.Release => Release(state, own, command.Type),
            ReservationAction.Clear => Ok(Clear(state, own)),
            _ => Preempt(state, own, command),
        };
    }

    private static (ReservationOutcome, ReservationState) ChangeUnit(
        ReservationState state,
        UnitReservation sender,
        bool reserves
    )
    {
        if (!state.Registrations.IsEmpty)
        {
            // Compatible reservation handling (CRH): who has access by a persistent reservation is told "good".
            bool hasAccess = state.Find(sender.Nexus) is { } own && (state.AdmitsRegistrants || state.IsHolder(own));
            return (hasAccess ? ReservationOutcome.Ok : ReservationOutcome.Conflict, state);
        }

        if (state.UnitHolder is { } held && held.Nexus != sender.Nexus)
        {
            return (reserves ? ReservationOutcome.Conflict : ReservationOutcome.Ok, state);
        }

        UnitReservation? after = reserves ? sender : null;
        return Ok(after == state.UnitHolder ? state : state with { UnitHolder = after });
    }

    private static (ReservationOutcome, ReservationState) Register(
        ReservationState state,
        Nexus sender,
        ReservationCommand command
    )
    {
        Nexus scope = command.AllPorts ? sender with { Port = Nexus.AllPorts } : sender;
        Registration[] own = [.. state.Registrations.Where(registration => registration.Nexus.Overlaps(scope))];
        bool hasKey = command.IgnoresKey || own.All(registration => registration.Key == command.Key);
        bool isAllowed = command.Action switch
        {
            ReservationAction.Register => own.Length > 0 ? hasKey : command.IgnoresKey || command.Key == 0,
            ReservationAction.RegisterNew => own.All(registration => registration.Key == command.ActionKey),
            _ => own.Length > 0 && hasKey,
        };
        ulong key = command.Action == ReservationAction.Unregister ? 0 : command.ActionKey;
        ReservationOutcome outcome =
            key == 0 && command.Action == ReservationAction.RegisterNew ? ReservationOutcome.InvalidKey
            : !isAllowed ? ReservationOutcome.Conflict
            : key != 0 && own.Length == 0 && state.Registrations.Length == ReservationState.MostRegistrations
                ? ReservationOutcome.TooManyRegistrations
            : ReservationOutcome.Ok;
        if (outcome != ReservationOutcome.Ok)
        {
            return (outcome, state);
        }

        state = state with { Generation = state.Generation + 1, Persists = command.Persists ?? state.Persists };
        return Ok(key == 0 ? Unregister(state, own) : SetKey(state, own, scope, key));
    }

    // A registration for all portals takes the place of those for single ones, and stays one for all portals.
    private static ReservationState SetKey(ReservationState state, Registration[] before, Nexus scope, ulong key)
    {
        if (before is not [var first, .. var merged])
        {
            return state with { Registrations = state.Registrations.Add(new(scope, key)) };
        }

        Nexus nexus = first.Nexus.Port == Nexus.AllPorts ? first.Nexus : scope;
        return state with
        {
            Registrations = state.Registrations.RemoveRange(merged).Replace(first, new(nexus, key)),
            Holder = state.Holder?.Overlaps(nexus) == true ? nexus : state.Holder,
        };
    }

    private static ReservationState Unregister(ReservationState state, Registration[] leaving)
    {
        state = state with { Registrations = state.Registrations.RemoveRange(leaving) };
        bool ends = state.IsHeldByAll ? state.Registrations.IsEmpty : leaving.Any(state.IsHolder);
        return ends ? EndReservation(state, null) : state;
    }

    private static (ReservationOutcome, ReservationState) Reserve(
        ReservationState state,
        Registration own,
        ReservationType type
    ) =>
        !ReservationState.IsValid(type) ? (ReservationOutcome.InvalidType, state)
        : state.Type == ReservationType.None ? Ok(HeldBy(state, own, type))
        : state.Type == type && state.IsHolder(own) ? Ok(state)
        : (ReservationOutcome.Conflict, state);

    private static (ReservationOutcome, ReservationState) Release(
        ReservationState state,
        Registration own,
        ReservationType type
    ) =>
        !state.IsHolder(own) ? Ok(state)
        : state.Type != type ? (ReservationOutcome.InvalidRelease, state)
        : Ok(EndReservation(state, own));

    private static ReservationState EndReservation(ReservationState state, Registration? sender)
    {
        if (state.AdmitsRegistrants)
        {
            state = Post(state, Others(state.Registrations, sender), ReservationNotice.ReservationReleased);
        }

        return state with
        {
            Type = ReservationType.None,
            Holder = null,
        };
    }

    private static ReservationState Clear(ReservationState state, Registration? sender) =>
        Post(state, Others(state.Registrations, sender), ReservationNotice.ReservationPreempted) with
        {
            Generation = state.Generation + 1,
            Registrations = [],
            Type = ReservationType.None,
            Holder = null,
        };

    private static (ReservationOutcome, ReservationState) Preempt(
        ReservationState state,
        Registration own,
        ReservationCommand command
    )
    {
        ulong key = command.ActionKey;
        bool takesReservation = state.Type != ReservationType.None && key == state.HolderKey;

        // Who takes the reservation stays registered. Who only removes a key also removes itself, if it has that key.
        Registration[] victims =
        [
            .. state.Registrations.Where(other =>
                takesReservation ? other != own && (key == 0 || other.Key == key) : other.Key == key
            ),
        ];
        ReservationOutcome outcome =
            takesReservation
                ? (ReservationState.IsValid(command.Type) ? ReservationOutcome.Ok : ReservationOutcome.InvalidType)
            : key == 0 ? ReservationOutcome.InvalidKey
            : victims.Length == 0 ? ReservationOutcome.Conflict
            : ReservationOutcome.Ok;
        if (outcome != ReservationOutcome.Ok)
        {
            return (outcome, state);
        }

        bool aborts = command.Action == ReservationAction.PreemptAndAbort;
        state = Post(state, Others(victims, own), ReservationNotice.RegistrationPreempted, aborts);
        state = state with { Generation = state.Generation + 1 };
        if (!takesReservation)
        {
            return Ok(Unregister(state, victims));
        }

        state = state with { Registrations = state.Registrations.RemoveRange(victims) };
        if (command.Type != state.Type)
        {
            state = Post(state, Others(state.Registrations, own), ReservationNotice.ReservationReleased);
        }

        return Ok(HeldBy(state, own, command.Type));
    }

    private static ReservationState HeldBy(ReservationState state, Registration holder, ReservationType type) =>
        state with
        {
            Type = type,
            Holder = ReservationState.IsForAllRegistrants(type) ? null : holder.Nexus,
        };

    private static IEnumerable<Nexus> Others(IEnumerable<Registration> registrations, Registration? sender) =>
        registrations.Where(registration => registration != sender).Select(registration => registration.Nexus);

    private static ReservationState Post(
        ReservationState state,
        IEnumerable<Nexus> recipients,
        ReservationNotice notice,
        bool aborts = false
    ) =>
        Post(
            state,
            [.. recipients.Select(to => new PostedNotice(state.Revision + 1, notice, aborts, to.HashHost(), to.Port))]
        );

    // A notice replaces an older one that says the same to the same recipient, so that hosts which repeat a command do
    // not push the notices of others out.
    private static ReservationState Post(ReservationState state, PostedNotice[] posted)
    {
        IEnumerable<PostedNotice> kept = state.Notices.Where(old =>
            !posted.Contains(old with { Revision = state.Revision + 1 })
        );
        return state with { Notices = [.. kept.Concat(posted).TakeLast(ReservationState.MostNotices)] };
    }

    private static ReservationState Revised(ReservationState state) => state with { Revision = state.Revision + 1 };

    private static (ReservationOutcome, ReservationState) Ok(ReservationState state) => (ReservationOutcome.Ok, state);
}
