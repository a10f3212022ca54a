using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Monitor.Tiers;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Pools;

/// <summary>The admin methods that remove pools, and that list, restore and purge the removed ones.</summary>
/// <param name="leader">Changes the map.</param>
/// <param name="clock">Time on the loop.</param>
internal sealed class PoolTrashVerbs(MapLeader leader, Func<TimeSpan> clock)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Query<PoolTrashListRequest>("PoolTrashList", _ => List());
        Add<PoolRemoveRequest>("PoolRemove", Remove);
        Add<PoolTrashRestoreRequest>("PoolTrashRestore", Restore);
        Add<PoolTrashPurgeRequest>("PoolTrashPurge", Purge);

        // A step returns its answer, or null if it has to wait for the next epoch. It refuses before it drafts.
        void Add<TRequest>(string method, Func<MapDraft, TRequest, string?> step)
            where TRequest : Google.Protobuf.IMessage<TRequest>, new() =>
            verbs.Change<TRequest>(method, (request, reply) =>
            {
                string? answer = null;
                leader.Change(
                    (draft, _) => (answer = step(draft, request)) is null ? Verdict.Again : Verdict.Drafted,
                    reply,
                    () => answer ?? ""
                );
            });
    }

    private static string Restore(MapDraft draft, PoolTrashRestoreRequest request)
    {
        PoolInfo pool = PoolTrash.Find(draft.Pools, request.Pool);
        string name = request.NewName.Length > 0 ? request.NewName : pool.Name;
        PoolLimits.JudgeName(name);
        if (draft.FindPool(name) is not null)
        {
            throw new RefusedException(
                RefusalReason.AlreadyExists,
                $"another pool is called '{name}': restore this one under a free name, with --as NAME"
            );
        }

        PoolInfo[] partners = [.. PoolTrash.PartnersOf(draft.Pools, pool)];
        PoolInfo[] returning = [pool, .. partners];

        // Mirrors would take the older pool's records for the present ones.
        PoolInfo[] ofMirrors =
        [
            .. draft
                .PoolsInUse.Concat(returning)
                .Where(one => one is { TierOf: 0, Application: PoolInfo.MirrorApplication }),
        ];
        RefusedException.ThrowUnless(
            ofMirrors.Length < 2 || ofMirrors[^1].Trash is null,
            $"pool '{ofMirrors.FirstOrDefault()?.Name}' has the records of mirrors now, and only one pool can: "
                + "remove it first"
        );

        // A source that stayed in the trash would be purged in its time, under clones that are in use again.
        (string Reader, long Source)[] reads =
        [
            .. from reader in returning
            from source in reader.Trash!.ReadsFrom.Except(returning.Select(one => one.Id))
            select (reader.Name, source),
        ];
        foreach ((string reader, long source) in reads)
        {
            if (draft.FindPool(source) is { Trash: not null } first)
            {
                throw new RefusedException(
                    RefusalReason.NotAllowedNow,
                    $"volumes of pool '{reader}' read from pool '{first.Name}', which is in the trash too: run "
                        + $"'storage pool trash restore {first.Id}' first"
                );
            }
        }

        List<string> sentences = [$"{BringBack(draft, pool, name)} (epoch {draft.Epoch})."];
        foreach (PoolInfo partner in partners)
        {
            string done = BringBack(draft, partner, FreeName(draft, partner));
            sentences.Add($"These pools have clones of each other's volumes, so {done} too.");
        }

        sentences.AddRange(
            reads
                .Where(read => draft.FindPool(read.Source) is null)
                .Select(read =>
                    $"The pool with id {read.Source} is gone for good, so the volumes of '{read.Reader}' that were "
                    + "cloned or moved from it cannot be read: restore those from backups."
                )
        );
        sentences.AddRange(
            from member in returning.SelectMany(one => PoolTrash.FamilyOf(draft, one))
            let shortage = PlacementRoom.Judge(draft, null, member, draft.Crush)
            where shortage is not null
            select $"Add hosts or disks: with the present ones, {shortage.Text}."
        );
        sentences.Add(
            "If backup targets were open to it (--allow), or if the whole pool was mirrored, set that up again."
        );
        return string.Join(' ', sentences);
    }

    private static string BringBack(MapDraft draft, PoolInfo pool, string name)
    {
        PoolTrash.Restore(draft, pool, name);
        string done = $"pool '{pool.Name}' (id {pool.Id}) is restored{(name == pool.Name ? "" : $" as '{name}'")}";
        draft.Log(EventLevel.Warn, draft.Author, done);
        return done;
    }

    // A request has one new name. To refuse here would leave no way out if the names of two partners are taken.
    private static string FreeName(MapDraft draft, PoolInfo pool)
    {
        string name = pool.Name;
        for (long number = pool.Id; draft.FindPool(name) is not null; number++)
        {
            name = $"restored-{number}";
        }

        return name;
    }

    private static string Purge(MapDraft draft, PoolTrashPurgeRequest request)
    {
        PoolInfo pool = PoolTrash.Find(draft.Pools, request.Pool);
        if (
            PoolTrash.Needing(draft, pool).FirstOrDefault(one => !PoolTrash.ReadsFrom(draft.Pools, pool, one)) is
            { } other
        )
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"volumes of pool '{other.Name}' in the trash read from pool '{pool.Name}': run 'storage pool trash "
                    + $"purge {other.Id}' first"
            );
        }

        IEnumerable<string> orphans = PoolTrash
            .Needing(draft, pool)
            .Select(one => $". Clones in the removed pool '{one.Name}' have lost their parents");
        string loss = string.Concat(orphans);
        PoolTrash.Purge(draft, pool, draft.Author, "an operator has asked for it");
        return $"pool '{pool.Name}' (id {pool.Id}) is purged (epoch {draft.Epoch}){loss}";
    }

    private string? Remove(MapDraft draft, PoolRemoveRequest request)
    {
        if (draft.FindPool(request.Name) is not { } pool)
        {
            throw TierNames.NoPool(draft.Pools, request.Name);
        }

        RefusedException.ThrowUnless(
            request.Confirmed,
            $"removing pool '{pool.Name}' shuts its clients out, and destroys all its data; confirm "
                + "(--yes-i-really-mean-it)"
        );
        if (Array.Exists(PoolTrash.FamilyOf(draft, pool), member => member.Created == draft.Epoch))
        {
            return null;
        }

        if (draft.PoolsInUse.FirstOrDefault(other => request.NeededBy.Contains(other.Id)) is { } restored)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"pool '{restored.Name}' was restored meanwhile, and may need pool '{pool.Name}': try again"
            );
        }

        TimeSpan time = KnownSettings.PoolTrashTime.In(draft.GetConfiguration, KnownSettings.PoolTrashTime.Usual);
        string done = $"pool {pool.Name} removed (epoch {draft.Epoch})";
        string? finality =
            request.Now ? "It cannot be restored."
            : draft.Base.Level < FormatLevel.PoolTrash
                ? "It cannot be restored, because pools go to the trash only after 'storage upgrade finish'."
            : time == TimeSpan.Zero ? $"It cannot be restored, because {KnownSettings.PoolTrashTime.Name} is 0."
            : null;
        if (finality is not null)
        {
            PoolTrash.Destroy(draft, pool);
            draft.Log(EventLevel.Warn, draft.Author, $"pool '{pool.Name}' removed");
            return $"{done}. {finality}";
        }

        PoolTrash.Put(draft, pool, new PoolTies(request.NeededBy, request.ReadsFrom));
        draft.Log(EventLevel.Warn, draft.Author, $"pool '{pool.Name}' removed to the trash (id {pool.Id})");
        string word = PoolTrash.In(draft.Pools).Count(one => one.Name == pool.Name) > 1 ? $"{pool.Id}" : pool.Name;
        return leader.Trash.FindNeed(draft.Base, pool) is { } need
            ? $"{done}. It will be purged from the trash at once: {need}."
            : $"{done}. For {Durations.Words(time)}, 'storage pool trash restore {word}' brings it back, unless OSDs "
                + "need its room.";
    }

    private PoolTrashListReply List()
    {
        ClusterMap map = leader.Map ?? throw new RefusedException(RefusalReason.Unavailable, "there is no map yet");
        Dictionary<long, long> used = PoolSpace.Used(map, leader.Statistics);
        ILookup<long, PgView> views = leader
            .Statistics.ViewsWithTrash(map, clock(), leader.Policy.StaleAfter)
            .ToLookup(view => map.FindPool(view.Group.Pool)!.OwnerId);
        return new PoolTrashListReply
        {
            Epoch = map.Epoch.Value,
            Pools =
            {
                map.TrashedPools.Select(pool => new TrashedPool
                {
                    Id = pool.Id,
                    Name = pool.Name,
                    Application = pool.Application,
                    Objects = (ulong)views[pool.Id].Sum(view => view.Report?.Objects ?? 0),
                    StoredBytes = (ulong)views[pool.Id].Sum(view => view.Report?.Bytes ?? 0),
                    UsedBytes = (ulong)map.TiersOf(pool).Sum(tier => used.GetValueOrDefault(tier.Id)),
                    RemovedUnixMs = pool.Trash!.RemovedUnixMilliseconds,
                    ExpiresUnixMs = leader.ToWallClock(PoolTrash.ExpiryOf(map, pool.Trash)),
                    PgStates = { AdminQueries.CountStates(views[pool.Id]) },
                }),
            },
        };
    }
}
