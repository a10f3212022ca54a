using System.Runtime.CompilerServices;

namespace Storage.S3;

/// <summary>Waiting for tasks.</summary>
internal static class Tasks
{
    private const int LookupsAtOnce = 32;

    /// <summary>Looks names up in their order, until so many have been found. Names without a result are passed
    /// over.</summary>
    internal static async Task<List<T>> FindFirstAsync<T>(
        IEnumerable<string> names,
        int most,
        Func<string, Task<T?>> find
    )
        where T : class
    {
        var found = new List<T>();
        foreach (string[] batch in names.Chunk(Math.Min(most, LookupsAtOnce)))
        {
            found.AddRange((await Task.WhenAll(batch.Select(find))).OfType<T>());
            if (found.Count >= most)
            {
                return found[..most];
            }
        }

        return found;
    }

    /// <summary>Waits for a task whose failure is told elsewhere, and stays in the caller's context, which may be the
    /// simulator's.</summary>
    internal static ConfiguredTaskAwaitable Ended(this Task task) =>
        task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

    /// <summary>Runs an action for each item, some at a time, in the caller's context. After a failure no further item
    /// is begun.</summary>
    /// <returns>The results in the order of the items.</returns>
    internal static async Task<TResult[]> MapAsync<T, TResult>(
        IReadOnlyList<T> items,
        int atOnce,
        Func<T, Task<TResult>> action
    )
    {
        var results = new TResult[items.Count];
        int last = -1;
        await Task.WhenAll(Enumerable.Range(0, Math.Min(atOnce, items.Count)).Select(_ => WorkAsync()));
        return results;

        async Task WorkAsync()
        {
            try
            {
                for (int i; (i = Interlocked.Increment(ref last)) < items.Count; )
                {
                    results[i] = await action(items[i]);
                }
            }
            catch
            {
                Volatile.Write(ref last, items.Count);
                throw;
            }
        }
    }

    /// <summary>The same as <see cref="MapAsync"/> for an action without a result.</summary>
    internal static Task ForEachAsync<T>(IReadOnlyList<T> items, int atOnce, Func<T, Task> action) =>
        MapAsync(items, atOnce, async item =>
        {
            await action(item);
            return true;
        });
}
