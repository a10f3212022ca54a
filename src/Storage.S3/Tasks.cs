using System.Runtime.CompilerServices;

namespace Storage.S3;

/// <summary>Waiting for tasks.</summary>
internal static class Tasks
{
    /// <summary>Waits for a task whose failure is told elsewhere, and stays in the caller's context, which may be the
    /// simulator's.</summary>
    internal static ConfiguredTaskAwaitable Ended(this Task task) =>
        task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
}
