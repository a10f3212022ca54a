using Storage.Cluster;

namespace Storage.Client;

/// <summary>A client's hints for the erasure-coded PGs that it has used. They outlive the maps that leave a PG's
/// members alone.</summary>
internal sealed class ShardHints
{
    // Beyond this number all are forgotten, and with them those of deleted pools. Each costs one read at a primary.
    private const int MostKept = 1 << 16;

    private readonly Dictionary<PgId, ShardHint> _hints = [];

    /// <summary>The hint for a PG; an empty one if the PG had other members when it was last used.</summary>
    public ShardHint For(PgId group, StripeLayout layout, OsdId[] acting)
    {
        if (!_hints.TryGetValue(group, out ShardHint? hint) || !hint.IsFor(acting))
        {
            if (_hints.Count >= MostKept)
            {
                _hints.Clear();
            }

            _hints[group] = hint = new ShardHint(layout, acting);
        }

        return hint;
    }
}
