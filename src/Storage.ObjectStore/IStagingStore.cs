namespace Storage.ObjectStore;

/// <summary>A store that can commit a large write by a copy in its journal, while the data is still on its way to the
/// data disk. Later commits then need not wait for that disk.</summary>
public interface IStagingStore
{
    /// <summary>Whether it does so while small writes arrive, if its journal has a device of its own. False after
    /// opening. Every release can replay such a commit.</summary>
    bool MayStage { get; set; }

    /// <summary>How far the data disk is behind the commits: from 0, where large writes may come at any rate, to 255,
    /// where it can take few more of them. If they come all the same, they are not staged, and hold up all commits.
    /// </summary>
    byte Backlog { get; }
}
