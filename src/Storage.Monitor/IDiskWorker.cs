namespace Storage.Monitor;

/// <summary>Makes a monitor's calls to its storage beside its loop, so that a monitor whose disk hangs can still tell
/// the others so.</summary>
public interface IDiskWorker
{
    /// <summary>Begins a call. The monitor begins the next one only after this one has ended.</summary>
    /// <param name="work">The call, which may block.</param>
    /// <param name="done">Is called on the monitor's loop with what the call has thrown, or with null.</param>
    void Run(Action work, Action<Exception?> done);
}
