using System.Collections.Immutable;

namespace Storage.Volumes;

/// <summary>A key that a host has registered.</summary>
/// <param name="Nexus">Whose it is. No two registrations overlap.</param>
/// <param name="Key">The key, never 0.</param>
public readonly record struct Registration(Nexus Nexus, ulong Key);

/// <summary>A reservation by RESERVE(6) or RESERVE(10). It lasts no longer than the session that has made it.</summary>
/// <param name="Nexus">The holder.</param>
/// <param name="LockOwner">The lock owner's number under which the session's gateway has the volume open.</param>
/// <param name="Session">Tells that gateway's sessions of the volume apart.</param>
public readonly record struct UnitReservation(Nexus Nexus, ulong LockOwner, ulong Session);

/// <summary>The registrations and the reservation of one volume. <see cref="ReservationMachine"/> makes the next state
/// from it. Immutable.</summary>
public sealed record ReservationState
{
    /// <summary>The most registrations of a volume: 16 hosts with 8 paths each.</summary>
    public const int MostRegistrations = 128;

    /// <summary>The most notices that are kept. The oldest are dropped first.</summary>
    internal const int MostNotices = 3 * MostRegistrations;

    /// <summary>The state of a volume that no host has ever registered with.</summary>
    public static ReservationState None { get; } = new();

    /// <summary>Counts all changes, so that of two states the newer one is known.</summary>
    public ulong Revision { get; internal init; }

    /// <summary>PRGENERATION, or NVMe's GEN. It counts registering, clearing and preempting, and wraps around.
    /// </summary>
    public uint Generation { get; internal init; }

    /// <summary>The registrations, oldest first.</summary>
    public ImmutableArray<Registration> Registrations { get; internal init; } = [];

    /// <summary>The type of the persistent reservation.</summary>
    public ReservationType Type { get; internal init; }

    /// <summary>The registrant that holds the persistent reservation; null if there is none, or if all registrants
    /// hold it.</summary>
    public Nexus? Holder { get; internal init; }

    /// <summary>The key that READ RESERVATION reports: the holder's, or 0 if all registrants hold it.</summary>
    public ulong HolderKey => Holder is { } holder ? Find(holder)!.Value.Key : 0;

    /// <summary>APTPL, or NVMe's PTPLS, as hosts have last set it. The state is durable either way.</summary>
    public bool Persists { get; internal init; }

    /// <summary>The reservation by RESERVE(6) or RESERVE(10); null if there is none. It excludes registrations. While
    /// it stands, PERSISTENT RESERVE IN conflicts for every host.</summary>
    public UnitReservation? UnitHolder { get; internal init; }

    /// <summary>Whether the change that led to this state has posted notices.</summary>
    public bool HasNewNotices => Notices is [.., var last] && last.Revision == Revision;

    /// <summary>Recent notices, oldest first.</summary>
    internal ImmutableArray<PostedNotice> Notices { get; init; } = [];

    internal bool IsHeldByAll => IsForAllRegistrants(Type);

    internal bool AdmitsRegistrants => Type >= ReservationType.WriteExclusiveRegistrantsOnly;

    /// <summary>The registration that holds for a session; null if it has none.</summary>
    public Registration? Find(Nexus nexus)
    {
        foreach (Registration registration in Registrations)
        {
            if (registration.Nexus.Overlaps(nexus))
            {
                return registration;
            }
        }

        return null;
    }

    /// <summary>Whether one of the <see cref="Registrations"/> holds the persistent reservation.</summary>
    public bool IsHolder(Registration registration) => IsHeldByAll || Holder == registration.Nexus;

    /// <summary>Whether a session's command of a class is carried out, or ends with a reservation conflict.</summary>
    public bool Allows(Nexus nexus, ReservationAccess access)
    {
        if (UnitHolder is { } unit)
        {
            return unit.Nexus == nexus;
        }

        bool isGuarded = Type switch
        {
            ReservationType.None => false,
            ReservationType.WriteExclusive
            or ReservationType.WriteExclusiveRegistrantsOnly
            or ReservationType.WriteExclusiveAllRegistrants => access == ReservationAccess.Write,
            _ => access != ReservationAccess.Status,
        };
        return !isGuarded || (Find(nexus) is { } own && (AdmitsRegistrants || IsHolder(own)));
    }

    /// <summary>The notices for a session that were posted after a revision, oldest first.</summary>
    /// <returns>Each notice, and whether it aborts the session's commands.</returns>
    public IEnumerable<(ReservationNotice Notice, bool Aborts)> NoticesFor(Nexus nexus, ulong afterRevision)
    {
        ulong hash = nexus.HashHost();
        return Notices
            .Where(posted => posted.Revision > afterRevision && posted.IsFor(hash, nexus.Port))
            .Select(posted => (posted.Notice, posted.Aborts));
    }

    internal static bool IsForAllRegistrants(ReservationType type) =>
        type is ReservationType.WriteExclusiveAllRegistrants or ReservationType.ExclusiveAccessAllRegistrants;

    internal static bool IsValid(ReservationType type) => type != ReservationType.None && Enum.IsDefined(type);
}
