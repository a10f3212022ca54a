using System.Globalization;
using Storage.Cluster;
using Storage.Volumes;
using Entry = Storage.Services.BackupTargetTable.Entry;

namespace Storage.Services;

/// <summary>
/// Copies of the backup targets in all other pools for volumes, because a restore is needed most when a pool is lost.
/// The key is <c>POOL/NAME</c>, with the id of the target's own pool. A copy counts only while that pool does not
/// answer. Whoever changes a target renews the copies, and the leading monitor does so for pools that are new or were
/// down meanwhile.
/// </summary>
internal static class BackupTargetCopies
{
    /// <summary>Reads the copies of the targets of the pools that a round has left out.</summary>
    public static async Task<List<Entry>> ReadOfUnreadAsync(
        PoolRound round,
        PoolInfo[] pools,
        CancellationToken cancellation
    )
    {
        var copies = new List<Entry>();
        foreach (PoolInfo home in pools.IntersectBy(round.Unread, pool => pool.Name))
        {
            string prefix = KeyOf(home.Id, "");
            copies.AddRange(
                await round.FirstAsync(pools, async pool =>
                    await CopiesIn(round, pool).ListAsync(prefix, cancellation) is [_, ..] found
                        ? found.ConvertAll(copy => new Entry(home.Id, copy.Key[prefix.Length..], copy.Value))
                        : null
                ) ?? []
            );
        }

        return copies;
    }

    /// <summary>Makes the copies equal to the targets.</summary>
    /// <param name="round">Leaves out the pools that do not answer.</param>
    /// <param name="pools">The pools for volumes.</param>
    /// <param name="readTargets">Lists the targets.</param>
    /// <param name="cancellation">Gives up.</param>
    public static async Task RenewAsync(
        PoolRound round,
        PoolInfo[] pools,
        Func<Task<List<Entry>>> readTargets,
        CancellationToken cancellation
    )
    {
        for (bool isDone = round.Store.Client.Map!.Level < FormatLevel.Protection; !isDone; )
        {
            // The copies are read first, and a change expects them. So older targets never replace newer copies.
            List<Held> held = await round.EachAsync<Held>(pools, async pool => new Held(
                pool,
                (await CopiesIn(round, pool).ListAsync("", cancellation)).ToDictionary()
            ));
            List<Entry> targets = await readTargets();
            List<Held?> overtaken = await VolumeListing.EachAsync(held, one =>
                round.TryAsync(one.Pool, async () =>
                    await TryRenewAsync(round, one, targets, cancellation) ? null : one
                )
            );
            isDone = overtaken.TrueForAll(one => one is null || round.Store.Client.Map!.FindPool(one.Pool.Id) is null);
        }
    }

    private static async Task<bool> TryRenewAsync(
        PoolRound round,
        Held held,
        List<Entry> targets,
        CancellationToken cancellation
    )
    {
        Dictionary<string, byte[]> wanted = targets
            .Where(target => target.Pool != held.Pool.Id)
            .ToDictionary(target => KeyOf(target.Pool, target.Name), target => target.Value);
        foreach (string key in wanted.Keys.Union(held.Copies.Keys))
        {
            (byte[]? before, byte[]? after) = (held.Copies.GetValueOrDefault(key), wanted.GetValueOrDefault(key));
            RecordChanges change = new RecordChanges().Expect(key, before);
            _ = after is null ? change.Remove(key) : change.Set(key, after);
            if (
                !before.AsSpan().SequenceEqual(after)
                && !await CopiesIn(round, held.Pool).TryChangeAsync(change, cancellation)
            )
            {
                return false;
            }
        }

        return true;
    }

    private static string KeyOf(long pool, string name) =>
        string.Create(CultureInfo.InvariantCulture, $"{pool}/{name}");

    private static RecordObject CopiesIn(PoolRound round, PoolInfo pool) =>
        new(
            round.Store.Client,
            pool.Id,
            OperatorObjects.NameIn(round.Store.Client.Map!, OperatorObjects.Targets) + ".copies"
        );

    private sealed record Held(PoolInfo Pool, Dictionary<string, byte[]> Copies);
}
