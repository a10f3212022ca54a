namespace Storage.Backup;

/// <summary>Reads several pieces from a bucket at a time, and hands them on in their order.</summary>
public static class OrderedReads
{
    /// <summary>Reads all pieces. No read is under way any more when this ends, whether it fails or not.</summary>
    /// <param name="pieces">What to read.</param>
    /// <param name="read">Reads one piece; called on the thread pool.</param>
    /// <param name="take">Gets one piece at a time, in the caller's synchronization context.</param>
    /// <param name="cancellation">Gives up.</param>
    public static async Task RunAsync<T, TContent>(
        IAsyncEnumerable<T> pieces,
        Func<T, CancellationToken, Task<TContent>> read,
        Func<T, TContent, Task> take,
        CancellationToken cancellation
    )
    {
        var ahead = new Queue<(T Piece, Task<TContent> Content)>();
        using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            await foreach (T piece in pieces.WithCancellation(cancellation))
            {
                ahead.Enqueue((piece, Task.Run(() => read(piece, giveUp.Token), giveUp.Token)));
                if (ahead.Count == Repository.Parallelism)
                {
                    await TakeAsync();
                }
            }

            while (ahead.Count > 0)
            {
                await TakeAsync();
            }
        }
        finally
        {
            await giveUp.CancelAsync();
            foreach ((_, Task<TContent> reading) in ahead)
            {
                await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        async Task TakeAsync()
        {
            (T piece, Task<TContent> reading) = ahead.Dequeue();
            await take(piece, await reading);
        }
    }
}
