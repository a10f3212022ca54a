using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Moves random objects to random tiers, for <see cref="OsdOptions.RandomTierMoves"/>.</summary>
internal sealed class RandomMoves(OsdState state, LedGroups groups, TierServices tiers, Random random)
{
    private const int IdsToChooseFrom = 64;

    private readonly HashSet<LedGroup> _moving = [];

    /// <summary>Begins the moves that fall into the time until the next tick.</summary>
    public void Tick(TimeSpan elapsed)
    {
        TimeSpan mean = state.Options.RandomTierMoves;
        if (mean <= TimeSpan.Zero)
        {
            return;
        }

        foreach (LedGroup group in groups.All)
        {
            for (double moves = Math.Min(elapsed / mean, IdsToChooseFrom); moves > 0; moves--)
            {
                if (random.NextDouble() < moves)
                {
                    state.Loop.Schedule(elapsed * random.NextDouble(), _ => Move(group), null);
                }
            }
        }
    }

    private void Move(LedGroup group)
    {
        if (!state.IsRunning || !group.IsReadable || group.State.Pool.Tiering!.IsPaused || _moving.Contains(group))
        {
            return;
        }

        PoolInfo pool = group.State.Pool;
        long[] targets = [.. TierChoice.Above(pool), .. TierChoice.Below(pool)];
        List<ObjectId> ids = group.List(group.SampleCursor, IdsToChooseFrom, out ObjectId? next);
        group.SampleCursor = next;
        ids.RemoveAll(id => !group.Inspect(id).IsMovable);
        if (ids.Count > 0 && targets.Length > 0)
        {
            _moving.Add(group);
            tiers.Move(pool, ids[random.Next(ids.Count)], targets[random.Next(targets.Length)], default, _ =>
                _moving.Remove(group)
            );
        }
    }
}
