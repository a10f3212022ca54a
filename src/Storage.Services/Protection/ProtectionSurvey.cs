using Storage.Block;
using Storage.Cluster;
using Storage.Contracts.Records;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Holds a <see cref="ProtectionPlan"/> against the pools' directories, to find the lapses and to keep the
/// covers up to date. It reads the header only of a volume that seems to have lost its protection.</summary>
/// <param name="round">Leaves out the pools that do not answer.</param>
/// <param name="plan">The plan.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class ProtectionSurvey(PoolRound round, ProtectionPlan plan, CancellationToken cancellation)
{
    private const int MostNames = 4;

    // A volume that comes back later than this under its old name counts as a new one.
    private static readonly TimeSpan s_remembered = TimeSpan.FromDays(90);

    private readonly Dictionary<long, PoolNames> _pools = [];

    private VolumeStore Store => round.Store;

    /// <summary>Finds all lapses, and stores what has changed about the covers.</summary>
    public async Task<List<Lapse>> RunAsync()
    {
        (MirrorRecord Mirror, VolumeName Name)[] mirrored =
        [
            .. from mirror in plan.Mirrors ?? []
            where mirror.Role == MirrorRole.Primary
            from member in mirror.Members
            select (mirror, VolumeName.Parse(member)),
        ];
        await ReadNamesAsync(
            plan.Covers.Select(cover => plan.Map.FindPool(cover.Record.PoolId))
                .Concat(mirrored.Select(one => plan.Map.FindPool(one.Name.Pool)))
        );
        IEnumerable<Cover> covers = plan.Covers.UnionBy(
            mirrored.Select(one => CoverOf(one.Mirror, one.Name)).OfType<Cover>(),
            cover => (cover.Home, cover.Key)
        );
        List<List<Lapse>?> found = await VolumeListing.EachAsync(covers, cover =>
            round.TryAsync<List<Lapse>>(plan.Map.FindPool(cover.Home)!, async () => await TendAsync(cover))
        );
        return [.. found.SelectMany(some => some ?? [])];
    }

    /// <summary>Finds the lapses under one name, also those of a removed volume. It stores nothing.</summary>
    public async Task<List<Lapse>> FindAsync(PoolInfo pool, VolumeName name)
    {
        await ReadNamesAsync([pool]);
        string? id = _pools.GetValueOrDefault(pool.Id)?.Ids.GetValueOrDefault(name.Name);
        var lapses = new List<Lapse>();
        foreach (
            Cover cover in plan.Covers.Where(cover => cover.Record.PoolId == pool.Id && _pools.ContainsKey(pool.Id))
        )
        {
            CoverRecord record = Refreshed(cover);
            if (record.VolumeId == id || record.Names.Contains(name.Name))
            {
                lapses.AddRange(await JudgeAsync(cover with { Record = record }));
            }
        }

        return lapses.FindAll(lapse => lapse.Volume == name);
    }

    private async Task ReadNamesAsync(IEnumerable<PoolInfo?> pools)
    {
        var names = new VolumeNames(Store);
        foreach (
            PoolNames read in await round.EachAsync<PoolNames>(
                pools.OfType<PoolInfo>().DistinctBy(pool => pool.Id),
                async pool => new PoolNames(pool, await names.ReadAsync(pool.Id, pool.Name, cancellation))
            )
        )
        {
            _pools[read.Pool.Id] = read;
        }
    }

    private Cover? CoverOf(MirrorRecord mirror, VolumeName name) =>
        plan.Map.FindPool(name.Pool) is { } pool
        && _pools.GetValueOrDefault(pool.Id)?.Ids.GetValueOrDefault(name.Name) is { } id
            ? Cover.Of(mirror, new VolumePlace(pool.Id, id))
            : null;

    private async Task<List<Lapse>> TendAsync(Cover stored)
    {
        // A pool in the trash may come back, and its volumes' schedules in other pools will have ended by then.
        bool isPoolGone = plan.Map.WithTrash.FindPool(stored.Record.PoolId) is null;
        if (!isPoolGone && !_pools.ContainsKey(stored.Record.PoolId))
        {
            return [];
        }

        Cover cover = isPoolGone ? stored : stored with { Record = Refreshed(stored) };
        List<Lapse> lapses = isPoolGone ? [] : await JudgeAsync(cover);
        CoverRecord? next = isPoolGone || (lapses.Count == 0 && IsSpent(cover)) ? null : cover.Record;
        var table = new CoverTable(Store, cover.Home);
        if (stored.Bytes is null ? next is not null : !stored.Record.Equals(next))
        {
            // If somebody else is faster, the next survey sees what they have left.
            await table.TryReplaceAsync(stored, next, plan.ClaimOf(cover)?.Stored, cancellation);
        }

        // The schedule's owner may have removed it since the cover was read.
        return lapses.Count == 0 || stored.Bytes is null || await table.HasAsync(cover, cancellation) ? lapses : [];
    }

    // The cover with what its source and the directory say now.
    private CoverRecord Refreshed(Cover cover)
    {
        CoverRecord record = cover.Record.Clone();
        (VolumeName Name, bool IsFormer)? known = _pools[record.PoolId].Find(record.VolumeId);
        PlannedSchedule? claim = plan.ClaimOf(cover);
        bool isMirrored =
            record.Kind == Cover.OfMirror
            && known is (var name, false)
            && plan.MirrorOf(name) is { } mirror
            && ProtectionPlan.TagOf(mirror) == record.Tag;
        if (claim is null && !isMirrored)
        {
            record.Ended = record.Ended == 0 ? Store.Time.GetUtcNow().ToUnixTimeMilliseconds() : record.Ended;
            return record;
        }

        (record.Ended, record.ByOperator) = (0, claim?.Stored.IsOperators(plan.Map) ?? true);
        if (known is { Name.Name: var present } && record.Names.LastOrDefault() != present)
        {
            string[] names = [.. record.Names.Where(one => one != present).TakeLast(MostNames - 1), present];
            record.Names.Clear();
            record.Names.AddRange(names);
        }

        // What was accepted is over, and the next lapse is another one.
        if (known is { IsFormer: false } && claim?.Defect is null)
        {
            record.Accepted.Remove(record.VolumeId);
        }

        return record;
    }

    private bool IsSpent(Cover cover) =>
        plan.IsOfDisabledMirror(cover)
        || (
            cover.Record.Ended != 0
            && round.Unread.Count == 0
            && !plan.AwaitsRelease(cover)
            && (
                (
                    Store.Time.Judge() is (var now, Doubt: null)
                    && now.ToUnixTimeMilliseconds() - cover.Record.Ended > s_remembered.TotalMilliseconds
                )
                || (cover.ReleasedTag is not null && _pools[cover.Record.PoolId].Find(cover.Record.VolumeId) is null)
                || (HoldersOf(cover) is [_, ..] holders && holders.TrueForAll(holder => IsProtected(cover, holder)))
            )
        );

    // The volumes that have the cover's id or one of its names.
    private List<(VolumeName Name, string Id)> HoldersOf(Cover cover)
    {
        PoolNames pool = _pools[cover.Record.PoolId];
        return
        [
            .. from id in cover
                .Record.Names.Select(name => pool.Ids.GetValueOrDefault(name))
                .Append(cover.Record.VolumeId)
                .Distinct()
            let known = id is null ? null : pool.Find(id)
            where known is { IsFormer: false }
            select (known!.Value.Name, id!),
        ];
    }

    private bool IsProtected(Cover cover, (VolumeName Name, string Id) volume) =>
        plan.Protects(cover.Record, volume.Name, new VolumePlace(cover.Record.PoolId, volume.Id));

    private async Task<List<Lapse>> JudgeAsync(Cover cover)
    {
        List<(VolumeName Name, string Id)> holders = HoldersOf(cover);
        var lapses = new List<Lapse?>();
        try
        {
            foreach ((VolumeName name, string id) in holders)
            {
                if (
                    !IsProtected(cover, (name, id))
                    && !cover.Record.Accepted.Contains(id)
                    && await Store.Headers.ReadHeaderAsync(cover.Record.PoolId, name, id, cancellation) is { } volume
                )
                {
                    lapses.Add(plan.Judge(cover, volume));
                }
            }

            lapses.Add(holders.Count == 0 ? await JudgeRemovedAsync(cover) : null);
        }
        catch (Exception e) when (e is Wire.MalformedDataException or VolumeException)
        {
            // A tenant can damage its own header, which must hide neither this lapse nor any other.
            lapses.AddRange(
                holders
                    .Where(one => !IsProtected(cover, one) && !cover.Record.Accepted.Contains(one.Id))
                    .Select(one => new Lapse(cover, one.Name, one.Id, source =>
                        $"{source} does not protect it: {e.Message}"
                    ))
            );
        }

        return [.. lapses.OfType<Lapse>()];
    }

    // Tenants remove their volumes every day. Only backups that an operator has ordered are missed then.
    private async Task<Lapse?> JudgeRemovedAsync(Cover cover)
    {
        if (
            cover.Record is not { Kind: "backup", ByOperator: true, Names: [.., string name] }
            || cover.Record.Accepted.Contains(cover.Record.VolumeId)
            || plan.ClaimOf(cover) is not { Stored.Record.HasAllIn: false } claim
        )
        {
            return null;
        }

        // It may have moved to another pool since the schedule's last run.
        PoolNames pool = _pools[cover.Record.PoolId];
        return
            pool.Find(cover.Record.VolumeId) is null
            && Guid.TryParse(claim.Stored.Record.VolumeUuid, out Guid uuid)
            && await Store.Lookup.FindAsync(uuid, cancellation) is { IsInTrash: false }
            ? null
            : new Lapse(cover, new VolumeName(pool.Pool.Name, name), cover.Record.VolumeId, source =>
                $"it was removed, so {source} makes no backups of it"
            );
    }

    private sealed class PoolNames(PoolInfo pool, Dictionary<string, (VolumeName Name, bool IsFormer)> byId)
    {
        public PoolInfo Pool => pool;

        /// <summary>The ids of the volumes that are not removed, by their names within the pool.</summary>
        public Dictionary<string, string> Ids { get; } =
            byId.Where(one => !one.Value.IsFormer).ToDictionary(one => one.Value.Name.Name, one => one.Key);

        public (VolumeName Name, bool IsFormer)? Find(string id) => byId.TryGetValue(id, out var known) ? known : null;
    }
}
