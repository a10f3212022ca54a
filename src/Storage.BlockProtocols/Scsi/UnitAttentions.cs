using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Scsi;

/// <summary>The events that one I_T nexus has not been told yet. Each kind waits at most once, and fails the host's
/// next command.</summary>
internal sealed class UnitAttentions
{
    private readonly TargetSession _session;
    private readonly ModePages _modes;

    // A new nexus has lost whatever an earlier one had, such as its RESERVE(6), and the host has to know that.
    // The paths may have changed meanwhile too. Windows does not read them after a reconnection unless it is told so.
    private readonly List<Sense> _pending = [Sense.PowerOnOrReset, Sense.PathsChanged];
    private bool _knowsPaths;

    public UnitAttentions(TargetSession session, ModePages modes)
    {
        (_session, _modes) = (session, modes);
        session.Resized += _ => Raise(Sense.CapacityChanged);
        session.PathsChanged += OnPathsChanged;
    }

    /// <summary>The host has read the states of the paths, and is told from now on when they change. A host without
    /// ALUA never reads them, and would only see its commands fail.</summary>
    public void NotePathsRead()
    {
        _knowsPaths = true;
        _pending.Remove(Sense.PathsChanged);
    }

    public void Raise(Sense attention)
    {
        bool isReset = attention == Sense.UnitWasReset;
        if (isReset)
        {
            _modes.Reset();
        }

        if (!_pending.Contains(attention))
        {
            _pending.Insert(isReset ? 0 : _pending.Count, attention); // SAM-5 §5.14: resets come first
        }
    }

    /// <summary>Removes the next event; none if the host knows everything.</summary>
    public Sense Take()
    {
        while (_session.Reservations.TryTakeNotice(out ReservationNotice notice))
        {
            Raise(
                notice switch
                {
                    ReservationNotice.RegistrationPreempted => Sense.RegistrationsPreempted,
                    ReservationNotice.ReservationReleased => Sense.ReservationsReleased,
                    ReservationNotice.ReservationPreempted => Sense.ReservationsPreempted,
                    _ => Sense.UnitWasReset,
                }
            );
        }

        if (_pending.Count == 0)
        {
            return default;
        }

        Sense next = _pending[0];
        _pending.RemoveAt(0);
        return next;
    }

    private void OnPathsChanged()
    {
        if (_knowsPaths)
        {
            Raise(Sense.PathsChanged);
        }
    }
}
