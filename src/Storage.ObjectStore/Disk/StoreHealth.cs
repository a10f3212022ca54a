namespace Storage.ObjectStore.Disk;

/// <summary>Whether the store goes on: every part asks here before it begins anything, and reports here what the store
/// cannot survive. Loop only.</summary>
/// <param name="failed">Told of the first failure.</param>
internal sealed class StoreHealth(Action<Exception> failed)
{
    /// <summary>Why the store stopped accepting writes, or null while it is well.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>True once it is closed: what still completes finds nobody.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>Neither failed nor closed.</summary>
    public bool IsRunning => Failure is null && !IsClosed;

    /// <summary>Stops the store for good; later failures follow from the first and are not told.</summary>
    public void Fail(Exception error)
    {
        if (Failure is null)
        {
            Failure = error;
            failed(error);
        }
    }

    /// <summary>Ends asynchronous work that must not go on in a store that has failed or is closed.</summary>
    /// <exception cref="OperationCanceledException">It has.</exception>
    public void ThrowIfStopped()
    {
        if (!IsRunning)
        {
            throw new OperationCanceledException("the store has stopped");
        }
    }

    public void Close() => IsClosed = true;
}
