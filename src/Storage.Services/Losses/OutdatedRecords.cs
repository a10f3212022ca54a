using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Names and repairs the records that were changed again after their PG had forgotten a change. A first place
/// lacks the forgotten change for good. An outdated second place costs nothing while the first place is there.
/// </summary>
/// <param name="context">What it takes from the process.</param>
internal sealed class OutdatedRecords(ServiceContext context)
{
    /// <summary>Whether a loss is that of the first place of a volume's header.</summary>
    public static bool IsHeader(StoredLoss one, out ulong volume) =>
        VolumeObjects.TryParseHeader(one.Name, out volume) && one.IsOutdated;

    /// <summary>The row for such a record; null for any other loss.</summary>
    /// <param name="one">The loss.</param>
    /// <param name="volume">For a header: its volume, if that has a name.</param>
    public static Loss? Describe(StoredLoss one, VolumeInfo? volume)
    {
        if (!one.IsOutdated || KindOf(one.Name) is not { } kind)
        {
            return null;
        }

        Loss loss = one.AsObject();
        (loss.Kind, loss.Volume) = (kind, volume?.Name.ToString() ?? "");
        return loss;
    }

    /// <summary>Gives volumes their forgotten names back, copies first places to outdated second places, and has S3
    /// look for forgotten background work.</summary>
    public async Task RepairAsync(IEnumerable<StoredLoss> stored, CancellationToken cancellation)
    {
        ClusterMap map = await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        foreach (IGrouping<long, StoredLoss> inPool in stored.Where(one => one.IsOutdated).GroupBy(one => one.Pool.Id))
        {
            PoolInfo pool = inPool.First().Pool;
            HashSet<string> names = [.. inPool.Select(one => one.Name)];
            if (pool.Id == BucketLosses.IndexOf(map)?.Id)
            {
                await new BucketLosses(context).DoubtWorkAsync(names.Contains, cancellation);
            }
            else if (names.Any(name => KindOf(name) is not (null or LossText.Bookkeeping)))
            {
                await new VolumeInventory(context.Store, pool, names.Contains).RepairRecordsAsync(cancellation);
            }
        }
    }

    private static string? KindOf(string name) =>
        name switch
        {
            _ when SecondPlace.FirstOf(name) != name => LossText.SecondPlace,
            _ when VolumeObjects.TryParseHeader(name, out _) => LossText.VolumeHeader,
            VolumeObjects.Directory => LossText.VolumeList,
            _ when OperatorObjects.Contains(name) => LossText.PoolTable,
            VolumeObjects.UsageLedger or "work" => LossText.Bookkeeping,
            _ when name.StartsWith(VolumeObjects.OpenedPrefix, StringComparison.Ordinal) => LossText.Bookkeeping,
            _ when name.StartsWith("usage.", StringComparison.Ordinal) => LossText.Bookkeeping,
            _ => null,
        };
}
