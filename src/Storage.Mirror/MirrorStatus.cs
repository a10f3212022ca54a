using Storage.Cluster;

namespace Storage.Mirror;

/// <summary>How a mirror stands.</summary>
/// <param name="Own">This site's record.</param>
/// <param name="Site">What the peer says; null if it does not answer.</param>
/// <param name="Now">By this site's clock.</param>
public sealed record MirrorStatus(MirrorRecord Own, SiteState? Site, DateTimeOffset Now)
{
    /// <summary>The peer's record of this mirror; null if it has none or was not reached.</summary>
    public MirrorRecord? Peer { get; } = Site?.Find(Own);

    /// <summary>Both sites have been written to, and an operator has to choose.</summary>
    public bool IsSplit => AreBothPrimary || (Peer is not null && !Source!.Covers(Copy!));

    /// <summary>It is a copy, and the peer answers that it has ended the mirror.</summary>
    public bool IsOrphaned => Site is not null && Peer is null && Own.Role != MirrorRole.Primary;

    /// <summary>The newest moment that both sites have.</summary>
    public Moment? Common =>
        Own.Role == MirrorRole.Secondary && Own.Newest?.Site == Own.Plan.Peer
            ? Own.Newest
            : (Peer is null ? null : Own.CommonWith(Peer)) ?? Own.Find(Own.Common);

    /// <summary>What the loss of the primary would cost at most; null without a whole copy.</summary>
    public TimeSpan? Age => Now - Common?.Taken;

    /// <summary>As <see cref="Age"/>, but without a copy from the mirror's beginning.</summary>
    public TimeSpan Exposure => Age ?? Now - Own.Created;

    /// <summary>Whether the copy is further behind than was promised. A copy that a wrong clock has dated ahead may be
    /// of any age.</summary>
    public bool IsLate => Exposure > Own.Plan.Promise || Exposure < -ClusterClock.Tolerance;

    /// <summary>Of moments that are taken and have not arrived; null if that is not known. Writes since the last
    /// moment are not counted, so it is also null for a paused mirror, and for a late one that has no moment to send.
    /// </summary>
    public long? BytesLeft
    {
        get
        {
            if (Peer is null || IsSplit || Source is not { Newest: not null } source)
            {
                return null;
            }

            MirrorRecord copy = Copy!;
            Moment[] missing = [.. source.Moments.Reverse().TakeWhile(one => copy.Find(one.Name) is null)];
            bool hasUncountedWrites =
                source.Role != MirrorRole.Secondary
                && (Own.IsPaused || Peer.IsPaused || (IsLate && missing.Length == 0));
            return
                hasUncountedWrites
                || Array.Exists(missing, one => one.IsUncounted)
                || (copy.Newest is null && missing[^1].IsIncrement)
                ? null
                : Math.Max(0, missing.Sum(one => one.Bytes) - (copy.Transfer?.Bytes ?? 0));
        }
    }

    /// <summary>What the last transfer took; null before the first.</summary>
    public TransferCost? Cost => Copy?.Cost;

    /// <summary>At the pace of the last transfer.</summary>
    public double? SecondsLeft => BytesLeft == 0 ? 0 : BytesLeft * Cost?.Seconds / Cost?.Bytes;

    /// <summary>The state in one word, as commands show it.</summary>
    public string State =>
        Site is null ? "peer-unreachable"
        : IsOrphaned ? "orphaned"
        : Peer is null ? "waiting-for-peer"
        : AreBothPrimary ? "split-brain"
        : IsSplit ? "diverged"
        : Own.IsPaused || Peer.IsPaused ? "paused"
        : Common is null ? "first-copy"
        : Source!.Role != MirrorRole.Primary ? "no-primary"
        : IsLate ? "late"
        : "ok";

    /// <summary>Null if there is nothing to do.</summary>
    public string? Advice =>
        State switch
        {
            "split-brain" => "both sites are primary: demote the one that is to give way, then resync it",
            "diverged" => "the secondary has writes that the primary lacks: resync it, which keeps them as a snapshot",
            "orphaned" => "the peer mirrors it no more: 'storage mirror disable' makes the copy an ordinary volume",
            "no-primary" => "promote one of the sites",
            "waiting-for-peer" or "first-copy" or "late" when IsLate && Own.Role == MirrorRole.Primary =>
                "see 'storage mirror status' at the peer",
            _ when Own.Role == MirrorRole.Secondary => Own.Mismatch,
            _ when Peer is { Role: MirrorRole.Secondary, Mismatch: not null } =>
                "a copy lacks its original's identifiers: see 'storage mirror status' at the peer",
            _ => null,
        };

    private bool AreBothPrimary => Own.Role == MirrorRole.Primary && Peer?.Role == MirrorRole.Primary;

    private bool IsSource =>
        Own.Role == MirrorRole.Primary || (Peer is { Role: not MirrorRole.Primary } && Own.Covers(Peer));

    private MirrorRecord? Source => IsSource ? Own : Peer;

    private MirrorRecord? Copy => IsSource ? Peer : Own;
}
