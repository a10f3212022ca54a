using Storage.Block;
using Storage.Coding;
using Storage.Contracts;
using Storage.Shares;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Tells how full a share is, or why its file system cannot be mounted.</summary>
public static class ShareFill
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    /// <summary>The used bytes for a table, as in <c>12 GiB (40 %)</c>; empty if they are not known.</summary>
    public static string UsedOf(Share share) =>
        share.HasUsed
            ? $"{Amount.Bytes(share.Used)} ({Amount.Share((double)share.Used / Math.Max(1, share.Used + share.Free))})"
            : "";

    /// <summary>The free bytes for a table; empty if they are not known.</summary>
    public static string FreeOf(Share share) => share.HasFree ? Amount.Bytes(share.Free) : "";

    /// <summary>Reads a share's mark. If it has none and <paramref name="measures"/> is set, it reads the file system.
    /// </summary>
    /// <returns>Null if neither tells.</returns>
    internal static async Task<ShareMark?> FindAsync(
        VolumeStore store,
        VolumeInfo share,
        bool measures,
        CancellationToken cancellation
    )
    {
        ShareMark? mark = await ShareMark.ReadAsync(store, share, cancellation);
        if (mark is not null || !measures)
        {
            return mark;
        }

        using var patience = new CancellationTokenSource(s_patience, store.Time);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, cancellation);
        try
        {
            return await ShareMark.ProbeAsync(store, share, limit.Token);
        }
        catch (Exception e) when (ClusterFailure.Is(e) && !cancellation.IsCancellationRequested)
        {
            return null; // the rest of the description is most needed when the share's data is out of reach
        }
    }

    internal static void Add(Share share, ShareMark? mark)
    {
        if (mark is { Damage: "" })
        {
            (share.Used, share.Free, share.Files) = (mark.UsedBytes, mark.Usage.FreeBytes, mark.Usage.Files);
        }
        else if (mark is not null && share.State == "damaged")
        {
            share.Notice =
                $"its file system is damaged ({mark.Damage}): roll it back to a snapshot, or copy what is sound with "
                + $"'storage share salvage {share.FullName} NEW'";
        }
    }
}
