using Storage.Wire;

namespace Storage.Backup;

/// <summary>Reads backups back and compares every chunk with the id that its content had. Chunks that several backups
/// share are read once. What it finds it notes in the bucket (<see cref="DamagedChunks"/>), for the next backup to
/// heal.</summary>
/// <param name="repository">The repository.</param>
public sealed class BackupVerifier(Repository repository)
{
    private readonly Dictionary<ChunkName, string?> _checked = [];
    private HashSet<ChunkName>? _marked;

    /// <summary>Bytes of volumes that were read and compared.</summary>
    public long Bytes { get; private set; }

    /// <summary>Why findings could not be noted in the bucket, as with keys that may only read; else null.</summary>
    public string? NotNoted { get; private set; }

    /// <summary>Checks a backup.</summary>
    /// <param name="name">The backup.</param>
    /// <param name="progress">Told the share done, 0 to 1.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What is wrong with it; null if it is whole.</returns>
    public async Task<string?> CheckAsync(BackupName name, Action<double>? progress, CancellationToken cancellation)
    {
        ChunkName?[] pages;
        try
        {
            if (await repository.Bucket.TryReadAsync(name.Key, cancellation) is not { } bytes)
            {
                return $"backup {name} was removed meanwhile";
            }

            pages = VolumeBackup.Open(repository.Vault, name, bytes, repository.ChunkSize).PageNames();
        }
        catch (MalformedDataException e)
        {
            return e.Message;
        }

        // It goes on behind the first damage: only what is found gets healed.
        _marked ??= await DamagedChunks.ListAsync(repository, cancellation);
        string? first = null;
        for (int i = 0; i < pages.Length; i++)
        {
            if (pages[i] is { } page && await CheckPageAsync(page, cancellation) is { } problem)
            {
                first ??= problem;
            }

            progress?.Invoke((i + 1.0) / pages.Length);
        }

        return first;
    }

    private async Task<string?> CheckPageAsync(ChunkName name, CancellationToken cancellation)
    {
        if (_checked.TryGetValue(name, out string? known))
        {
            return known;
        }

        string? problem = null;
        try
        {
            IndexPage page = await repository.ReadPageAsync(name, cancellation);
            await NoteAsync(name, isDamaged: false, cancellation);
            ChunkName[] chunks =
            [
                .. Enumerable.Range(0, IndexPage.Chunks).Select(i => page[i]).OfType<ChunkName>().Distinct(),
            ];
            problem = chunks
                .Select(chunk => _checked.GetValueOrDefault(chunk))
                .FirstOrDefault(found => found is not null);
            ChunkName[] wanted = [.. chunks.Where(chunk => !_checked.ContainsKey(chunk))];
            var problems = new string?[wanted.Length];
            await Parallel.ForEachAsync(
                Enumerable.Range(0, wanted.Length),
                new ParallelOptions
                {
                    MaxDegreeOfParallelism = Repository.Parallelism,
                    CancellationToken = cancellation,
                },
                async (i, stop) => problems[i] = await FindProblemAsync(wanted[i], stop)
            );
            for (int i = 0; i < wanted.Length; i++)
            {
                _checked[wanted[i]] = problems[i];
                problem ??= problems[i];
            }

            Bytes += (long)wanted.Length * repository.ChunkSize;
        }
        catch (Exception e) when (DamagedChunks.IsDamage(e))
        {
            problem = e.Message;
            await NoteAsync(name, isDamaged: true, cancellation);
        }

        return _checked[name] = problem;
    }

    private async Task<string?> FindProblemAsync(ChunkName chunk, CancellationToken cancellation)
    {
        string? problem = null;
        try
        {
            await repository.ReadChunkAsync(chunk, repository.ChunkSize, cancellation);
        }
        catch (Exception e) when (DamagedChunks.IsDamage(e))
        {
            problem = e.Message;
        }

        await NoteAsync(chunk, problem is not null, cancellation);
        return problem;
    }

    private async Task NoteAsync(ChunkName chunk, bool isDamaged, CancellationToken cancellation)
    {
        if (isDamaged == _marked!.Contains(chunk) || NotNoted is not null)
        {
            return;
        }

        try
        {
            await (
                isDamaged
                    ? DamagedChunks.AddAsync(repository, chunk, cancellation)
                    : DamagedChunks.RemoveAsync(repository, chunk, cancellation)
            );
        }
        catch (IOException e)
        {
            NotNoted = e.Message;
        }
    }
}
