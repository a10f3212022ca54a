using System.Globalization;
using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>The words in which causes tell of times, and of those who suffer.</summary>
internal sealed class CauseText(ClusterMap map, QuorumView quorum, PoolStates states)
{
    private const int MostNamed = 3;

    /// <summary>Joins the first few names, as in <c>a, b and c</c>.</summary>
    public static string Join(IEnumerable<string> names)
    {
        string[] all = [.. names];
        string[] shown = all.Length > MostNamed + 1 ? [.. all[..MostNamed], $"{all.Length - MostNamed} more"] : all;
        return shown.Length < 2 ? string.Concat(shown) : $"{string.Join(", ", shown[..^1])} and {shown[^1]}";
    }

    /// <summary>A time of the last hours by the clock alone, and an earlier one with its date.</summary>
    public string Time(long unixMilliseconds) => Time(unixMilliseconds, quorum.UnixMilliseconds);

    /// <summary>The same, seen from some moment.</summary>
    public static string Time(long unixMilliseconds, long now) =>
        DateTimeOffset
            .FromUnixTimeMilliseconds(unixMilliseconds)
            .ToString(
                now - unixMilliseconds < 12 * TimeSpan.MillisecondsPerHour ? "HH:mm 'UTC'" : "yyyy-MM-dd HH:mm 'UTC'",
                CultureInfo.InvariantCulture
            );

    /// <summary>Says who suffers; empty if nobody does. Missing copies are told only while clients go on.</summary>
    /// <param name="harms">Pools by their ids; one may stand more than once.</param>
    public string Effect(IEnumerable<KeyValuePair<long, DataState>> harms)
    {
        ILookup<DataState, PoolInfo> pools = harms
            .AggregateBy(harm => harm.Key, DataState.Healthy, (worst, harm) => worst.Or(harm.Value))
            .ToLookup(harm => harm.Value, harm => map.FindPool(harm.Key)!);
        string[] felt =
        [
            .. Tell(DataState.Unavailable, hit => Suffer("reads and writes", hit, "wait")),
            .. Tell(DataState.ReadOnly, hit => Suffer("writes", hit, "wait")),
            .. Tell(DataState.Full, hit => Suffer("writes", hit, "fail if they need new space")),
            .. Tell(DataState.Damaged, hit =>
                $"some data in {Names(hit)} "
                + (hit.All(pool => states.IsOnlyOutdated(pool.Id)) ? "is out of date" : "cannot be read")
            ),
        ];
        return string.Join(
            "; ",
            felt.Length > 0
                ? felt
                : Tell(DataState.Degraded, hit => $"clients go on, with less redundancy in {Names(hit)}")
        );

        string[] Tell(DataState state, Func<PoolInfo[], string> words) =>
            pools.Contains(state) ? [words([.. pools[state]])] : [];
    }

    /// <summary>What to add to a cause's next step if a coded pool lacks only its margin for writes; else empty.
    /// </summary>
    public string WayToWrite(IEnumerable<KeyValuePair<long, DataState>> harms) =>
        harms
            .Where(harm => harm.Value == DataState.ReadOnly)
            .Select(harm => map.FindPool(harm.Key)!)
            .FirstOrDefault(pool => pool.Tiering is null && pool.MinSize > pool.Layout?.DataShards)
            is { Layout.DataShards: var least } coded
            ? $"; meanwhile 'storage pool set {coded.Name} min_size {least} --yes-i-really-mean-it' offers "
                + "writes without redundancy"
            : "";

    private static string Names(PoolInfo[] pools) =>
        $"{(pools.Length == 1 ? "pool" : "pools")} {Join(pools.Select(pool => pool.Name))}";

    // Pools of different uses are counted first, so that the verb comes before the lists.
    private string Suffer(string requests, PoolInfo[] pools, string verb)
    {
        string volumes = HealthReport.Plural(pools.Sum(VolumesIn), "volume");
        int ofVolumes = pools.Count(pool => VolumesIn(pool) > 0),
            ofBuckets = pools.Count(pool => VolumesIn(pool) == 0 && ProtectedPools.IsOfS3(pool));
        string users = Join([
            .. ofVolumes > 0 ? [volumes] : (string[])[],
            .. ofBuckets > 0 ? ["S3 buckets"] : (string[])[],
        ]);
        return ofVolumes == pools.Length ? $"{requests} to {volumes} in {Names(pools)} {verb}"
            : ofBuckets == pools.Length ? $"{requests} to the buckets in {Names(pools)} {verb}"
            : users.Length == 0 ? $"{requests} to {Names(pools)} {verb}"
            : $"{requests} to {pools.Length} pools {verb} ({Join(pools.Select(pool => pool.Name))}), which affects "
                + $"{users}";
    }

    private int VolumesIn(PoolInfo pool) => quorum.Contents.Volumes.GetValueOrDefault(pool.Id);
}
