namespace Storage.Gateway;

/// <summary>Runs computations that would hold up an event loop, such as deriving a key from a passphrase. The host
/// chooses where they run.</summary>
public sealed class CpuWorker
{
    private CpuWorker() { }

    /// <summary>Runs the work on a thread of the pool. Processes use this one.</summary>
    public static CpuWorker ThreadPool { get; } = new();

    /// <summary>Runs the work at once on the caller's thread, so that a simulation repeats itself.</summary>
    public static CpuWorker Inline { get; } = new();

    /// <summary>Runs a computation.</summary>
    /// <typeparam name="T">The type of its result.</typeparam>
    /// <param name="work">The computation. It must not touch anything that belongs to the loop.</param>
    /// <returns>Its result, or its exception.</returns>
    public async Task<T> RunAsync<T>(Func<T> work) =>
#pragma warning disable RS0030 // the one place where deterministic code leaves its loop, and only if the host says so
        this == Inline ? work() : await Task.Run(work);
#pragma warning restore RS0030
}
