using Storage.Reactor.Files;

namespace Storage.ObjectStore;

/// <summary>A store that can check what its next mount needs. Called on the store's loop.</summary>
public interface IScrubbedStore
{
    /// <summary>The damage that the last check has left, also one before this mount; empty if there is none.</summary>
    string KnownDamage { get; }

    /// <summary>Reads superblocks, labels, journal and database from the disks, past all caches, and writes anew what
    /// is damaged and still in memory. Objects' data is not read. One check runs at a time.</summary>
    /// <param name="turn">Awaited before each step, with the most bytes that the step reads.</param>
    /// <returns>Completes on the loop; with null if the store has stopped meanwhile.</returns>
    Task<FileFindings?> ScrubAsync(Func<int, Task> turn);
}
