using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>A new wish for one subject.</summary>
/// <param name="Subject">What has the wish.</param>
/// <param name="Wish">The wish; <see cref="TierWish.Auto"/> removes the entry.</param>
/// <param name="Label">A bucket's name; else empty.</param>
public readonly record struct WishChange(WishSubject Subject, TierWish Wish, string Label = "");

/// <summary>The monitors' part in <see cref="TierWishes"/>. A store whose <see cref="Block.IVolumeAuthority"/> is not
/// also one of these changes no wishes.</summary>
public interface IWishAuthority
{
    /// <summary>Changes wishes in one step. The request may be repeated after a lost answer.</summary>
    /// <param name="changes">1 to <see cref="TierWishes.MostAtOnce"/> changes, all in one pool.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Epoch of a map that has them.</returns>
    ValueTask<Epoch> SetWishesAsync(IReadOnlyList<WishChange> changes, CancellationToken cancellation);
}
