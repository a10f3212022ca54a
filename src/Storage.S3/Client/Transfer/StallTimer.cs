namespace Storage.S3Client.Transfer;

/// <summary>Cancels a transfer that makes no progress. TCP does not notice a peer that takes a request and then hangs,
/// and a limit on the whole transfer would end large ones that are healthy.</summary>
internal sealed class StallTimer : IDisposable
{
    private readonly CancellationTokenSource _source;
    private readonly CancellationTokenRegistration _link;

    internal StallTimer(TimeSpan silence, TimeProvider time, CancellationToken cancellation)
    {
        Silence = silence;
        _source = new CancellationTokenSource(silence, time);
        Token = _source.Token;
        _link = Follow(cancellation);
    }

    internal TimeSpan Silence { get; }

    internal CancellationToken Token { get; }

    /// <summary>Begins the wait anew, for some multiple of the usual time.</summary>
    internal void Restart(double factor = 1) => _source.CancelAfter(Silence * factor);

    /// <summary>Stops the wait while it is not the store's turn.</summary>
    internal void Stop() => _source.CancelAfter(Timeout.InfiniteTimeSpan);

    /// <summary>Lets another token cancel the transfer, until the result is disposed of.</summary>
    internal CancellationTokenRegistration Follow(CancellationToken cancellation) =>
        cancellation.UnsafeRegister(static source => ((CancellationTokenSource)source!).Cancel(), _source);

    public void Dispose()
    {
        _link.Dispose();
        _source.Dispose();
    }
}
