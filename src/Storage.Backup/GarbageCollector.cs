using System.Collections.Concurrent;
using System.Text.Json;

namespace Storage.Backup;

/// <summary>What a garbage collection did.</summary>
/// <param name="Removed">Chunks that are gone.</param>
/// <param name="Waiting">Chunks that go at the next one, because backups were running.</param>
public sealed record GarbageReport(int Removed, int Waiting);

/// <summary>
/// Removes chunks that no backup names. Any number of collections and backups may run at once, without a lock.
/// <para>A collection first writes a list of the chunks that are to go, and then checks which sessions are open. Such a
/// session may use listed chunks, so the collection waits for its end and keeps what its backup names. A session that
/// begins later reads the list and uses nothing on it.</para>
/// <para>A chunk stays on its list until it is removed, even if a backup names it. Otherwise this could happen:
/// collection A sees that a backup names the chunk. The backup is removed. Collection B sees that no backup names the
/// chunk. A removes the list. A new session finds the chunk on no list and uses it. B removes the chunk.</para>
/// </summary>
/// <param name="repository">The repository.</param>
/// <param name="notice">Told whom it waits for; may be null.</param>
internal sealed class GarbageCollector(Repository repository, Action<string>? notice)
{
    // What an interrupted backup has stored helps the next try for so long.
    private static readonly TimeSpan s_keepUnfinished = TimeSpan.FromDays(7);

    // A session that was taken for dead has seen its mark by then, or gives up because it could not look for days.
    private static readonly TimeSpan s_keepEnded = TimeSpan.FromDays(30);

    public async Task<GarbageReport> RunAsync(CancellationToken cancellation)
    {
        GarbageReport earlier = await SweepAsync(list => !list.IsKept, cancellation);
        HashSet<ChunkName> stored = await ListChunksAsync(cancellation);
        IReadOnlySet<uint> unfinished = await SettleEndedAsync(stored, cancellation);
        HashSet<ChunkName> damaged = await DamagedChunks.ListAsync(repository, cancellation);
        HashSet<ChunkName> used = await FindUsedAsync(cancellation);

        // The note about a chunk stays while the chunk is there: a writer would take it for good.
        await ForEachAsync(
            damaged.Where(chunk => !used.Contains(chunk) && !stored.Contains(chunk)),
            (chunk, stop) => DamagedChunks.RemoveAsync(repository, chunk, stop),
            cancellation
        );
        Dictionary<string, GarbageList> lists = await GarbageList.ReadAllAsync(repository, cancellation);
        bool hasKeptGarbage = lists.Values.Any(list => list.IsKept && !used.IsSupersetOf(list.Names()));
        used.UnionWith(lists.Values.SelectMany(list => list.Names())); // on a list already

        ChunkName[] garbage = [.. stored.Where(chunk => !used.Contains(chunk) && !unfinished.Contains(chunk.Session))];
        if (garbage.Length == 0 && !hasKeptGarbage)
        {
            return earlier;
        }

        foreach (ChunkName[] part in garbage.Chunk(GarbageList.Most))
        {
            var list = new GarbageList { Chunks = [.. part.Select(chunk => chunk.ToString())] };
            await list.WriteAsync(repository, GarbageList.NewKey(), cancellation);
        }

        GarbageReport now = await SweepAsync(_ => true, cancellation);
        return now with { Removed = earlier.Removed + now.Removed };
    }

    // Removes what is on the lists, if nobody can use it any more.
    private async Task<GarbageReport> SweepAsync(Func<GarbageList, bool> isWanted, CancellationToken cancellation)
    {
        int waiting = 0;
        var due = new Dictionary<string, GarbageList>(StringComparer.Ordinal);
        Dictionary<string, GarbageList> lists = (await GarbageList.ReadAllAsync(repository, cancellation))
            .Where(entry => isWanted(entry.Value))
            .ToDictionary(StringComparer.Ordinal);
        if (lists.Count == 0)
        {
            return new GarbageReport(0, 0);
        }

        SessionList sessions = await SessionList.ReadAsync(repository.Bucket, cancellation);
        var living = new HashSet<uint>();
        foreach (uint session in sessions.Open)
        {
            if (!await BackupSession.TryEndAsync(repository, session, notice, cancellation))
            {
                living.Add(session);
            }
        }

        foreach ((string key, GarbageList list) in lists)
        {
            uint[] waitsFor = [.. (list.WaitsFor ?? [.. living]).Where(living.Contains)];
            if (waitsFor.Length == 0)
            {
                due.Add(key, list);
                continue;
            }

            waiting += list.Chunks.Count;
            if (list.WaitsFor is null)
            {
                await (list with { WaitsFor = waitsFor }).WriteAsync(repository, key, cancellation);
            }
        }

        // Again: those who have ended since the lists were made may have left backups.
        HashSet<ChunkName> used = due.Count == 0 ? [] : await FindUsedAsync(cancellation);
        int removed = 0;
        foreach ((string key, GarbageList list) in due)
        {
            removed += await RemoveUnusedAsync(key, list, used, cancellation);
        }

        return new GarbageReport(removed, waiting);
    }

    // Collections may write one list over each other: every version of it has all chunks that still exist.
    private async Task<int> RemoveUnusedAsync(
        string key,
        GarbageList list,
        HashSet<ChunkName> used,
        CancellationToken cancellation
    )
    {
        ChunkName[] garbage = [.. list.Names().Where(chunk => !used.Contains(chunk))];
        await ForEachAsync(garbage, (chunk, stop) => repository.Bucket.RemoveAsync(chunk.Key, stop), cancellation);

        // A note about damage would make a writer store the chunk again, while a slower collection still removes it.
        await ForEachAsync(
            (await DamagedChunks.ListAsync(repository, cancellation)).Intersect(garbage),
            (chunk, stop) => DamagedChunks.RemoveAsync(repository, chunk, stop),
            cancellation
        );
        string[] kept = [.. list.Names().Where(used.Contains).Select(chunk => chunk.ToString())];
        if (kept.Length == 0)
        {
            await repository.Bucket.RemoveAsync(key, cancellation);
        }
        else if (garbage.Length > 0 || !list.IsKept)
        {
            await new GarbageList { Chunks = kept, WaitsFor = [] }.WriteAsync(repository, key, cancellation);
        }

        return garbage.Length;
    }

    private async Task<HashSet<ChunkName>> ListChunksAsync(CancellationToken cancellation)
    {
        var shards = new HashSet<ChunkName>[ChunkName.Shards];
        await ForEachAsync(
            Enumerable.Range(0, ChunkName.Shards),
            async (shard, stop) =>
            {
                shards[shard] = [];
                await foreach (string key in repository.Bucket.ListAsync(ChunkName.ShardFolder(shard), stop))
                {
                    if (ChunkName.TryParse(key, out ChunkName name))
                    {
                        shards[shard].Add(name);
                    }
                }
            },
            cancellation
        );
        return [.. shards.SelectMany(shard => shard)];
    }

    // The chunks that backups name, and the pages that name them. The backup of a session that was taken for dead is
    // included, because it may count again; but its pages may be missing.
    private async Task<HashSet<ChunkName>> FindUsedAsync(CancellationToken cancellation)
    {
        var pages = new ConcurrentDictionary<ChunkName, BackupName>();
        SessionList sessions = await SessionList.ReadAsync(repository.Bucket, cancellation);
        await ForEachAsync(
            await repository.ListAllAsync(cancellation),
            async (backup, stop) =>
            {
                foreach (ChunkName page in await ReadPagesAsync(backup, stop))
                {
                    pages.AddOrUpdate(page, backup, (_, other) => sessions.IsInDoubt(other.Session) ? backup : other);
                }
            },
            cancellation
        );
        HashSet<ChunkName> used = [.. pages.Keys];
        await ForEachAsync(
            pages.Keys,
            async (page, stop) =>
            {
                IndexPage index = await ReadIndexAsync(
                    page,
                    pages[page],
                    sessions.IsInDoubt(pages[page].Session),
                    stop
                );
                lock (used)
                {
                    used.UnionWith(Enumerable.Range(0, IndexPage.Chunks).Select(i => index[i]).OfType<ChunkName>());
                }
            },
            cancellation
        );
        return used;
    }

    // Nothing may go while a page is unreadable: the store may bring it back, and then its chunks are needed.
    private async Task<IndexPage> ReadIndexAsync(
        ChunkName page,
        BackupName backup,
        bool isInDoubt,
        CancellationToken cancellation
    )
    {
        try
        {
            return await repository.ReadPageAsync(page, cancellation);
        }
        catch (MissingChunkException) when (isInDoubt)
        {
            return new IndexPage();
        }
        catch (Exception e) when (DamagedChunks.IsDamage(e))
        {
            throw new MissingChunkException(
                $"no space is freed while the index of backup {backup} cannot be read ({e.Message}). If the backup "
                    + $"is still listed, remove it: 'storage volume backup rm {backup}'",
                e
            );
        }
    }

    private async Task<IEnumerable<ChunkName>> ReadPagesAsync(BackupName backup, CancellationToken cancellation) =>
        await repository.Bucket.TryReadAsync(backup.Key, cancellation) is { } bytes
            ? VolumeBackup.Open(repository.Vault, backup, bytes, repository.ChunkSize).PageNames().OfType<ChunkName>()
            : []; // removed since it was listed

    // Sessions that were taken for dead, and may have finished a backup all the same. It counts if its session has
    // confirmed it and all of it is there. That its chunks exist is not enough: another collection may be removing
    // them.
    private async Task<IReadOnlySet<uint>> SettleEndedAsync(HashSet<ChunkName> stored, CancellationToken cancellation)
    {
        SessionList sessions = await SessionList.ReadAsync(repository.Bucket, cancellation);
        var unfinished = new HashSet<uint>(sessions.Open);
        List<BackupName> backups = await repository.ListAllAsync(cancellation);
        foreach (uint session in sessions.Ended)
        {
            string key = SessionList.EndedKey(session);
            if (await repository.Bucket.TryReadAsync(key, cancellation) is not { } bytes)
            {
                continue;
            }

            BackupName? left = backups.Find(backup => backup.Session == session);
            bool isConfirmed = left is not null && await BackupSession.IsConfirmedAsync(repository, left, cancellation);
            if (isConfirmed && await IsWholeAsync(left!, stored, cancellation))
            {
                await repository.Bucket.RemoveAsync(key, cancellation);
                continue;
            }

            DateTimeOffset ended = JsonSerializer.Deserialize(
                repository.Vault.Open(key, bytes, 1 << 10),
                BackupJson.Default.DateTimeOffset
            );
            TimeSpan age = await AgeOfAsync(key, ended, cancellation);
            if (left is not null && (isConfirmed || age >= s_keepUnfinished)) // until then it may yet be confirmed
            {
                await repository.RemoveAsync(left, cancellation);
            }

            if (age < s_keepUnfinished)
            {
                unfinished.Add(session);
            }
            else if (age > s_keepEnded)
            {
                await repository.Bucket.RemoveAsync(SessionList.FinishingKey(session), cancellation);
                await repository.Bucket.RemoveAsync(key, cancellation);
            }
        }

        return unfinished;
    }

    // If a mark went early, its session could wake, find no mark, and finish a backup whose chunks are gone. So the
    // clocks of the mark's writer and of this machine do not decide alone: the store's clock has to agree.
    private async Task<TimeSpan> AgeOfAsync(string mark, DateTimeOffset ended, CancellationToken cancellation)
    {
        TimeSpan own = repository.Time.GetUtcNow() - ended;
        if (own >= TimeSpan.Zero && own < s_keepUnfinished)
        {
            return own;
        }

        StoreDates dates = await repository.Bucket.ReadDatesAsync(mark, cancellation);
        return dates.Now - dates.Written is { } stores && (stores < own || own < TimeSpan.Zero) ? stores : own;
    }

    private async Task<bool> IsWholeAsync(BackupName backup, HashSet<ChunkName> stored, CancellationToken cancellation)
    {
        foreach (ChunkName page in await ReadPagesAsync(backup, cancellation))
        {
            if (!await ExistsAsync(page))
            {
                return false;
            }

            IndexPage index = await repository.ReadPageAsync(page, cancellation);
            for (int i = 0; i < IndexPage.Chunks; i++)
            {
                if (index[i] is { } chunk && !await ExistsAsync(chunk))
                {
                    return false;
                }
            }
        }

        return true;

        // The session may have written the chunk after the chunks were listed.
        async Task<bool> ExistsAsync(ChunkName chunk) =>
            stored.Contains(chunk) || await repository.Bucket.ListAsync(chunk.Key, cancellation).AnyAsync(cancellation);
    }

    private static Task ForEachAsync<T>(
        IEnumerable<T> items,
        Func<T, CancellationToken, Task> action,
        CancellationToken cancellation
    ) =>
        Parallel.ForEachAsync(
            items,
            new ParallelOptions { MaxDegreeOfParallelism = Repository.Parallelism, CancellationToken = cancellation },
            async (item, stop) => await action(item, stop)
        );
}
