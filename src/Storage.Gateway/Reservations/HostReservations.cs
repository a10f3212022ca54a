using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// A volume's reservations as one iSCSI session or NVMe controller sees them: what it may do, its commands about them,
/// and the notices that are due to it. Used on the loop only.
/// </summary>
public sealed class HostReservations : IDisposable
{
    private readonly VolumeReservations _volume;
    private readonly TargetSession _session;
    private readonly Queue<ReservationNotice> _due = new(); // each kind at most once
    private ulong _seenRevision;
    private bool _mayRead;
    private bool _mayWrite;

    internal HostReservations(VolumeReservations volume, UnitReservation sender, TargetSession session)
    {
        (_volume, Sender, _session) = (volume, sender, session);
        _seenRevision = volume.State.Revision;
        Judge();
    }

    /// <summary>A notice has become due.</summary>
    public event Action? Noticed;

    /// <summary>A preemption or a reset has aborted this session's commands. Those that wait in the gateway end on
    /// their own. The protocol drops those that it still holds, such as writes whose data has not arrived.</summary>
    public event Action? Aborted;

    /// <summary>Counts how often <see cref="Aborted"/> was raised. A request is aborted if this has changed since it
    /// arrived.</summary>
    public int Aborts { get; private set; }

    /// <summary>This session, as a RESERVE(6) records it.</summary>
    internal UnitReservation Sender { get; }

    /// <summary>Takes the oldest notice that is due. A notice that comes twice before it is taken is given once.
    /// </summary>
    public bool TryTakeNotice(out ReservationNotice notice) => _due.TryDequeue(out notice);

    /// <summary>Whether a command may be carried out, by what this gateway knows. That is certain only while it holds
    /// the volume's lock.</summary>
    public bool Allows(ReservationAccess access) =>
        access switch
        {
            ReservationAccess.Read => _mayRead,
            ReservationAccess.Write => _mayWrite,
            _ => _volume.State.Allows(Sender.Nexus, access),
        };

    /// <summary>Whether a command that needs no lock may be carried out. The header is read first, so the notices are
    /// current afterwards. If it cannot be read within two seconds, what this gateway knows decides. That is
    /// also so when hosts ask more often than <see cref="PacedRefresh"/> allows.</summary>
    public async ValueTask<bool> AllowsAsync(ReservationAccess access)
    {
        await _volume.RefreshBrieflyAsync();
        return Allows(access);
    }

    /// <summary>Reads the current reservations, without moving the volume's lock.</summary>
    /// <returns>The state; null if this gateway cannot read it, which is a path error.</returns>
    public ValueTask<ReservationState?> ReadAsync() => _volume.ReadAsync();

    /// <summary>Carries out a command. When it has ended with <see cref="ReservationOutcome.Ok"/>, no request that the
    /// new state forbids is under way on any gateway. A host that may only read cannot keep others out: its commands
    /// are refused, and its reset concerns only itself.</summary>
    public ValueTask<ReservationOutcome> ChangeAsync(ReservationCommand command)
    {
        if (!_session.IsReadOnly)
        {
            return _volume.ChangeAsync(_session, command);
        }

        if (command.Action == ReservationAction.Reset)
        {
            Tell([(ReservationNotice.Reset, true)]);
        }

        return new(
            command.Action is ReservationAction.Reset or ReservationAction.ReleaseUnit
                ? ReservationOutcome.Ok
                : ReservationOutcome.ReadOnly
        );
    }

    /// <summary>The session has ended. Its RESERVE(6) ends with it; its registration stays.</summary>
    public void Dispose() => _volume.Leave(this);

    /// <summary>Works out what the volume's state allows this session, so that requests need not search it.</summary>
    internal void Judge()
    {
        _mayRead = !_volume.IsDamaged && _volume.State.Allows(Sender.Nexus, ReservationAccess.Read);
        _mayWrite = !_volume.IsDamaged && _volume.State.Allows(Sender.Nexus, ReservationAccess.Write);
    }

    /// <summary>Takes the notices that were posted since this was last called.</summary>
    internal void CollectNotices()
    {
        ulong seen = _seenRevision;
        _seenRevision = _volume.State.Revision;
        Tell([.. _volume.State.NoticesFor(Sender.Nexus, seen)]);
    }

    private void Tell((ReservationNotice Notice, bool Aborts)[] notices)
    {
        foreach (ReservationNotice notice in notices.Select(each => each.Notice).Where(each => !_due.Contains(each)))
        {
            _due.Enqueue(notice);
        }

        if (notices.Any(each => each.Aborts))
        {
            Aborts++;
            Aborted?.Invoke();
        }

        if (notices.Length > 0)
        {
            Noticed?.Invoke();
        }
    }
}
