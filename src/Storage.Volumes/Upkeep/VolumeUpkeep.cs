using Storage.Block;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A gateway's round over the headers of all volumes. It gives records the second places that they lack, and has
/// <see cref="StoppedWork"/> finish what commands have left half done. Every gateway does this; locks and guards settle
/// who does what. Used on the store's loop.
/// </summary>
/// <param name="store">The volumes, with an identity that may change all of them.</param>
/// <param name="inform">Takes a line for the log about something that was done.</param>
public sealed class VolumeUpkeep(VolumeStore store, Action<string> inform)
{
    private static readonly TimeSpan s_shortestPause = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_pausePerVolume = TimeSpan.FromMilliseconds(30);
    private static readonly TimeSpan s_betweenComparisons = TimeSpan.FromHours(1);

    private readonly StoppedWork _stopped = new(store.Time, inform);
    private readonly Dictionary<long, long> _comparedAt = [];

    // Volumes whose keys could not be saved. Each try reads 16 MiB, so the next one waits for a comparison.
    private HashSet<VolumePlace> _withoutKeys = [];
    private int _volumes;

    /// <summary>The time until the next round. It grows with the number of volumes, so that a gateway reads about 30
    /// headers a second.</summary>
    public TimeSpan Pause =>
        TimeSpan.FromTicks(Math.Min(s_longestPause.Ticks, (s_shortestPause + (s_pausePerVolume * _volumes)).Ticks));

    /// <inheritdoc cref="StoppedWork.Problems"/>
    public IReadOnlyList<string> Problems => _stopped.Problems;

    /// <summary>Runs one round. A volume or a pool that fails does not stop the others.</summary>
    /// <param name="failed">Told what has failed, and why, unless that is among <see cref="Problems"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task RunAsync(Action<string> failed, CancellationToken cancellation = default)
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var round = new VolumeRound(failed);
        var found = new List<NamedHeader>();
        var groups = new List<(long Pool, VolumeGroup Group)>();
        var read = new HashSet<long>();
        HashSet<VolumePlace> withoutKeys = [];
        using var pools = new PoolRound(store, PoolRound.ChorePatience);
        foreach (PoolInfo pool in map.VisiblePools.Where(pool => !ProtectedPools.IsOfS3(pool)))
        {
            await round.TryAsync($"the volumes of pool {pool.Name} were not read", async () =>
            {
                List<NamedHeader> headers = await ReadAsync(pools.Store, pool, groups, cancellation);
                found.AddRange(headers);
                read.Add(pool.Id);
                if (pools.Store.Places.IsOn)
                {
                    await KeepAsync(pools.Store, pool, headers, round, withoutKeys, cancellation);
                }
            });
        }

        (_volumes, _withoutKeys) = (found.Count, withoutKeys);
        await round.TryAsync("unfinished work was not looked for", () =>
            _stopped.RunAsync(
                pools.Store,
                found,
                groups,
                pool => read.Contains(pool) || map.FindPool(pool) is null,
                cancellation
            )
        );
    }

    private static async Task<List<NamedHeader>> ReadAsync(
        VolumeStore volumes,
        PoolInfo pool,
        List<(long Pool, VolumeGroup Group)> groups,
        CancellationToken cancellation
    )
    {
        string action = $"list the volumes of pool {pool.Name}";
        (List<KeyValuePair<string, byte[]>> entries, _) = await volumes.Tenant.ReadDirectoryAsync(
            pool.Id,
            action,
            "",
            cancellation
        );
        return [.. (await VolumeListing.EachAsync(entries, ReadOneAsync)).OfType<NamedHeader>()];

        async Task<NamedHeader?> ReadOneAsync(KeyValuePair<string, byte[]> entry)
        {
            var key = new VolumeName(pool.Name, entry.Key);
            try
            {
                if (entry.Key.StartsWith(VolumeGroup.Keys, StringComparison.Ordinal))
                {
                    VolumeName name = key with { Name = entry.Key[VolumeGroup.Keys.Length..] };
                    groups.Add((pool.Id, VolumeGroup.Decode(name, entry.Value)));
                    return null;
                }

                if (VolumeNames.Decode(key, entry.Value) is not { } named)
                {
                    return null;
                }

                VolumeInfo? info = await volumes.Headers.ReadHeaderAsync(pool.Id, key, named.Id, cancellation);
                return new NamedHeader(new VolumePlace(pool.Id, named.Id), key, entry.Value, named.Name, info);
            }
            catch (MalformedDataException)
            {
                return null; // lists of volumes and groups say what is wrong with it
            }
        }
    }

    // Each round mends what a header itself shows. Once an hour, both places of every record are compared.
    private async Task KeepAsync(
        VolumeStore volumes,
        PoolInfo pool,
        List<NamedHeader> headers,
        VolumeRound round,
        HashSet<VolumePlace> withoutKeys,
        CancellationToken cancellation
    )
    {
        bool compares =
            !_comparedAt.TryGetValue(pool.Id, out long at) || store.Time.GetElapsedTime(at) >= s_betweenComparisons;
        foreach (string table in compares ? SecondPlaceClient.TablesIn(store.Client.Map!) : [VolumeObjects.Directory])
        {
            await volumes.Places.RepairAsync(pool.Id, table, cancellation);
        }

        foreach (VolumeInfo info in headers.Select(header => header.Info).OfType<VolumeInfo>())
        {
            await round.TryAsync($"the records of volume {info.Name} have no second place", () => KeepOneAsync(info));
        }

        _comparedAt[pool.Id] = compares ? store.Time.GetTimestamp() : at;

        async ValueTask KeepOneAsync(VolumeInfo info)
        {
            if (compares || info.Voucher == 0)
            {
                // Saved keys are long, and only this release changes them.
                await volumes.Places.RepairAsync(pool.Id, info.HeaderObject, cancellation, info.DataOffset == 0);
                if (info.Parent is { IsOwnCopy: true } copy && copy.PoolId == pool.Id)
                {
                    await volumes.Places.RepairAsync(pool.Id, VolumeInfo.HeaderObjectOf(copy.VolumeId), cancellation);
                }
            }

            if (info is not { DataOffset: > 0, IsIdle: true })
            {
                return;
            }

            bool areMissing = SavedKeys.AreMissing(info);
            if (compares || (areMissing && !_withoutKeys.Contains(info.Place)))
            {
                await volumes.SavedKeys.RepairAsync(info, hasLoss: false, cancellation);
                areMissing = SavedKeys.AreMissing(await volumes.Headers.RereadAsync(info, cancellation));
            }

            if (areMissing)
            {
                withoutKeys.Add(info.Place);
            }
        }
    }
}

/// <summary>A volume that a pool's directory leads to.</summary>
/// <param name="Place">Its pool and id.</param>
/// <param name="Key">Its key in the directory: a name, or a key of the trash or of what is kept for clones.</param>
/// <param name="Entry">That key's value.</param>
/// <param name="Name">The name that it has, or had.</param>
/// <param name="Info">Its header; null if that is missing.</param>
internal sealed record NamedHeader(VolumePlace Place, VolumeName Key, byte[] Entry, VolumeName Name, VolumeInfo? Info);
