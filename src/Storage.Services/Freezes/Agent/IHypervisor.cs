namespace Storage.Services;

/// <summary>A guest that has a process at a hypervisor.</summary>
/// <param name="Uuid">Its UUID, which is the same at each hypervisor.</param>
/// <param name="Name">Its name.</param>
/// <param name="Disks">The volumes that it writes and shares with no other guest, as requests name them.</param>
/// <param name="IsRunning">False while it is paused, as it is until a migration has brought it here.</param>
/// <param name="IsMarked">It bears the mark of a <see cref="GuestHold"/>.</param>
public sealed record HostedGuest(Guid Uuid, string Name, IReadOnlyList<string> Disks, bool IsRunning, bool IsMarked);

/// <summary>What a <see cref="HypervisorAgent"/> needs of its machine. It is called on the agent's loop.</summary>
public interface IHypervisor
{
    /// <summary>Lists the running guests, or only one guest, which may also be paused.</summary>
    /// <exception cref="IOException">The hypervisor does not answer.</exception>
    Task<IReadOnlyList<HostedGuest>> ListAsync(Guid? only, CancellationToken cancellation);

    /// <summary>Starts a <see cref="GuestHold"/> in a process that outlives the agent.</summary>
    /// <param name="guest">The guest.</param>
    /// <param name="freezes">False if it only undoes the freeze of a process that has died.</param>
    /// <exception cref="IOException">The process cannot be started.</exception>
    IHoldProcess Start(Guid guest, bool freezes);
}

/// <summary>The process of a <see cref="GuestHold"/>, as the agent sees it. Its tasks never fail.</summary>
public interface IHoldProcess
{
    /// <summary>Gives null once the guest is frozen, or else the reason why it is not.</summary>
    Task<string?> Frozen { get; }

    /// <summary>Gives null once the guest was thawed after a freeze that held until <see cref="Release"/>, or else the
    /// reason why it has not. It also completes if there was no freeze.</summary>
    Task<string?> Thawed { get; }

    /// <summary>Completes when the process has ended.</summary>
    Task Ended { get; }

    /// <summary>Has the guest thawed. It may be called again, and at any time.</summary>
    void Release();

    /// <summary>Ends a process that hangs.</summary>
    void Kill();
}
