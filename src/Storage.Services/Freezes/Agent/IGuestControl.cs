namespace Storage.Services;

/// <summary>What a <see cref="GuestHold"/> needs of one guest. Each call ends after a limited time, and fails with a
/// <see cref="GuestControlException"/>.</summary>
public interface IGuestControl
{
    /// <summary>Whether the guest is being migrated, saved or dumped.</summary>
    Task<bool> IsBusyAsync();

    /// <summary>Reads the mark; null if the guest has none, or no process at this hypervisor.</summary>
    Task<string?> ReadMarkAsync();

    /// <summary>Stores a text with the guest's process, or with null removes it. The text moves with a migration that
    /// begins later, and ends with the process.</summary>
    Task SetMarkAsync(string? mark);

    /// <summary>Asks the guest agent whether it has frozen the file systems.</summary>
    Task<bool> IsFrozenAsync();

    /// <summary>Freezes the file systems, and returns their number.</summary>
    Task<int> FreezeAsync();

    /// <summary>Thaws the file systems, and returns how many were frozen.</summary>
    Task<int> ThawAsync();
}

/// <summary>A call to a hypervisor or to a guest agent has failed.</summary>
/// <param name="message">What the hypervisor has said.</param>
/// <param name="isRefusal">The call has certainly had no effect. Any other call may still take effect later.</param>
public sealed class GuestControlException(string message, bool isRefusal) : IOException(message)
{
    /// <summary>The call has certainly had no effect.</summary>
    public bool IsRefusal => isRefusal;
}
