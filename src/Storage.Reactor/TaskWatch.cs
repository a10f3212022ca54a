using System.Runtime.ExceptionServices;

namespace Storage.Reactor;

/// <summary>Watches tasks that nobody awaits. A discarded task would keep its exception to itself, even a failed
/// assertion, and its work would end without a word.</summary>
public static class TaskWatch
{
    /// <summary>Takes the failures of tasks that were watched away from any loop, as by a web server's request. While
    /// it has no handler, they end the process.</summary>
    public static event Action<Exception>? FailedOffLoop;

    /// <summary>Lets the caller's loop watch a task. The task's exception ends that loop, as one of a callback does.
    /// </summary>
    /// <param name="task">It may be cancelled, or find its client disposed of: that is how background work ends.
    /// </param>
    public static void Watch(this Task task) =>
        task.Watch(
            SynchronizationContext.Current is null && FailedOffLoop is { } log ? log : ExceptionDispatchInfo.Throw
        );

    /// <summary>Watches a task whose failure concerns only a part of the process.</summary>
    /// <param name="task">As for <see cref="Watch(Task)"/>.</param>
    /// <param name="onFailure">Is called on the caller's loop, or on the thread pool if the caller has none.</param>
    public static void Watch(this Task task, Action<Exception> onFailure)
    {
        if (!task.IsCompletedSuccessfully)
        {
            Continue(task, onFailure, SynchronizationContext.Current ?? new SynchronizationContext());
        }
    }

    // The handler is posted, because what it throws inside a continuation would never reach the loop.
    private static void Continue(Task task, Action<Exception> onFailure, SynchronizationContext loop) =>
        task.GetAwaiter()
            .UnsafeOnCompleted(() =>
            {
                if (
                    task.Exception?.InnerException
                    is { } failure
                        and not (ObjectDisposedException or OperationCanceledException)
                )
                {
                    loop.Post(_ => onFailure(failure), null);
                }
            });
}
