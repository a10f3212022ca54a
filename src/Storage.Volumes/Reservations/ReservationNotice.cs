namespace Storage.Volumes;

/// <summary>What a host is told of another host's command: a unit attention, or an NVMe reservation notification.
/// </summary>
public enum ReservationNotice : byte
{
    /// <summary>Its registration was removed. SCSI: 2Ah/05h. NVMe: log page type 1.</summary>
    RegistrationPreempted = 1,

    /// <summary>The reservation was released or has another type. SCSI: 2Ah/04h. NVMe: log page type 2.</summary>
    ReservationReleased = 2,

    /// <summary>Everything was cleared. SCSI: 2Ah/03h. NVMe: log page type 3.</summary>
    ReservationPreempted = 3,

    /// <summary>The logical unit was reset, or this host's RESERVE(6) was ended because its gateway seemed dead. SCSI:
    /// 29h/03h. NVMe hosts never get it.</summary>
    Reset = 4,
}

/// <summary>A notice as the volume's header keeps it, so that it reaches sessions on every gateway.</summary>
/// <param name="Revision">The <see cref="ReservationState.Revision"/> that has caused it.</param>
/// <param name="Notice">What has happened.</param>
/// <param name="Aborts">The recipient's commands are to be aborted.</param>
/// <param name="HostHash">The recipient's <see cref="Nexus.HashHost"/>; <see cref="Everybody"/> for all hosts.</param>
/// <param name="Port">The recipient's <see cref="Nexus.Port"/>.</param>
internal readonly record struct PostedNotice(
    ulong Revision,
    ReservationNotice Notice,
    bool Aborts,
    ulong HostHash,
    ushort Port
)
{
    public const ulong Everybody = 0;

    public bool IsFor(ulong hostHash, ushort port) =>
        HostHash == Everybody || (HostHash == hostHash && (Port == port || Port == Nexus.AllPorts));
}
