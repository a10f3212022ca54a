using Storage.Block;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Adds to a volume's description how its data is spread over the tiers of its pool.</summary>
internal static class VolumeTiers
{
    // The rest of the description needs only the header, and is wanted most when some PGs are down.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    /// <summary>Does nothing unless the pool has several tiers.</summary>
    public static async Task AddToAsync(
        Contracts.Volume volume,
        VolumeStore store,
        VolumeInfo info,
        CancellationToken cancellation
    )
    {
        if (store.Client.Map!.FindPool(info.PoolId) is not { Tiering: { HasSeveral: true } tiering } pool)
        {
            return;
        }

        using var late = new CancellationTokenSource(s_patience, store.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            VolumeUsage usage = (await store.Usage.MeasureAsync(pool.Name, [info], areAll: false, either.Token))[0];
            volume.Tiers.Add(usage.Tiers.Select(tier => new TierSpace { Name = tier.Name, Bytes = tier.Bytes }));
            volume.TiersIncomplete = usage.IsIncomplete;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            volume.Tiers.Add(tiering.Tiers.Select(tier => new TierSpace { Name = tier.Name }));
            volume.TiersIncomplete = true;
        }
    }
}
