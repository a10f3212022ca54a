using Storage.Mirror;

namespace Storage.Services;

/// <summary>What a peer has said to a command that goes on without it.</summary>
/// <param name="State">Null if it has not answered.</param>
/// <param name="Problem">Why it has not; null if it has.</param>
internal readonly record struct PeerAnswer(SiteState? State, string? Problem)
{
    /// <summary>Asks a peer, and waits for at most <paramref name="patience"/>.</summary>
    public static async Task<PeerAnswer> AskAsync(
        MirrorSite site,
        MirrorPeer peer,
        TimeSpan patience,
        CancellationToken cancellation
    )
    {
        using var timer = new CancellationTokenSource(patience, site.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timer.Token);
        try
        {
            return new(await site.AskAsync(peer, either.Token), null);
        }
        catch (Exception e)
            when (!cancellation.IsCancellationRequested
                && (e is OperationCanceledException || Failures.Describe(e) is not null)
            )
        {
            return new(null, Failures.Describe(e) ?? "no answer in time");
        }
    }
}
