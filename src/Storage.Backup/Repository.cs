using System.Runtime.CompilerServices;
using Storage.Wire;

namespace Storage.Backup;

/// <summary>
/// The backups in a bucket. Chunks have names of their own content; pages of an index name a volume's chunks; a backup
/// names its pages. Nothing is ever written over but signs of life, so writers need no lock.
/// docs/internals/formats.md describes all objects.
/// </summary>
public sealed class Repository : IDisposable
{
    /// <summary>Requests to the bucket at a time.</summary>
    internal const int Parallelism = 16;

    private readonly RepositorySettings _settings;

    private Repository(
        IBucket bucket,
        RepositorySettings settings,
        byte[] key,
        TimeProvider time,
        SessionOptions sessions
    )
    {
        _settings = settings;
        Sessions = sessions;
        Bucket = bucket;
        Time = time;
        Vault = new Vault(key);
        Id = Vault.Identify("repository"u8).ToString()[..8];
    }

    /// <summary>Where its objects lie.</summary>
    public IBucket Bucket { get; }

    /// <summary>Names, compresses and encrypts what is stored.</summary>
    public Vault Vault { get; }

    /// <summary>The clock.</summary>
    public TimeProvider Time { get; }

    /// <summary>Tells it apart from others; 8 hexadecimal digits.</summary>
    public string Id { get; }

    /// <summary>Bytes of a volume in a chunk.</summary>
    public int ChunkSize => _settings.ChunkSize;

    internal SessionOptions Sessions { get; }

    /// <summary>Opens the backups in a bucket.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="passphrase">Their passphrase; null if they have none.</param>
    /// <param name="create">Begin them, if there are none.</param>
    /// <param name="time">The clock.</param>
    /// <param name="sessions">How writers show that they are alive.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="keys">Remembers the key for the next time; null for a process that opens it only once.</param>
    /// <exception cref="BackupException">There are none, or the passphrase is wrong.</exception>
    public static async Task<Repository> OpenAsync(
        IBucket bucket,
        byte[]? passphrase,
        bool create,
        TimeProvider time,
        SessionOptions sessions,
        CancellationToken cancellation,
        RepositoryKeys? keys = null
    )
    {
        byte[]? json = await bucket.TryReadAsync(RepositorySettings.Key, cancellation);
        if (json is null && create)
        {
            // Of several who begin at once one wins.
            await bucket.TryCreateAsync(
                RepositorySettings.Key,
                RepositorySettings.Create(passphrase).Encode(),
                cancellation
            );
            json = await bucket.TryReadAsync(RepositorySettings.Key, cancellation);
        }

        RepositorySettings settings = RepositorySettings.Decode(
            json ?? throw new BackupException("there are no backups in this bucket")
        );
        byte[] key = keys is null
            ? settings.Unlock(passphrase)
            : await keys.UnlockAsync(settings, passphrase, cancellation);
        return new Repository(bucket, settings, key, time, sessions);
    }

    /// <summary>Checks that the bucket still has the key that this repository was opened with. In a store without
    /// conditional writes, the slower of two first backups may write its own key over that of the other one, whose data
    /// nobody could read then.</summary>
    /// <exception cref="BackupException">The bucket has another key now, or none.</exception>
    internal async Task ExpectSameKeyAsync(CancellationToken cancellation)
    {
        byte[]? json = await Bucket.TryReadAsync(RepositorySettings.Key, cancellation);
        if (json is null || !RepositorySettings.Decode(json).Encode().AsSpan().SequenceEqual(_settings.Encode()))
        {
            throw new BackupException(
                $"'{RepositorySettings.Key}' in the backup's bucket was replaced or removed meanwhile, so this backup "
                    + "could not be read: repeat it"
            );
        }
    }

    /// <summary>Which backups the public lists have. The collection of garbage counts all of them.</summary>
    public Func<BackupName, CancellationToken, Task<bool>> Shows { get; set; } = static (_, _) => Task.FromResult(true);

    /// <summary>Lists the backups, oldest first.</summary>
    /// <param name="volume">Only this volume's; null for all.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<IReadOnlyList<BackupName>> ListAsync(string? volume, CancellationToken cancellation)
    {
        // The sessions come second, because one says that it is finishing before it writes its backup.
        List<BackupName> all = await ListAllAsync(cancellation, volume);
        SessionList sessions = await SessionList.ReadAsync(Bucket, cancellation);
        return await SiftAsync(all.ToAsyncEnumerable(), sessions, cancellation)
            .OrderBy(backup => backup.Time)
            .ToListAsync(cancellation);
    }

    /// <summary>Lists backups by volume, and each volume's oldest first. It reads little further than its caller.
    /// </summary>
    /// <param name="volumes">What the names of their volumes begin with.</param>
    /// <param name="after">The list begins after the backup with this <see cref="BackupName.Key"/>; or empty.</param>
    /// <param name="cancellation">Gives up.</param>
    public async IAsyncEnumerable<BackupName> ListByVolumeAsync(
        string volumes,
        string after,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        SessionList sessions = await SessionList.ReadAsync(Bucket, cancellation);
        IAsyncEnumerable<string> keys = Bucket.ListAsync(BackupName.Folder + volumes, after, cancellation);
        await foreach (
            BackupName name in SiftAsync(keys.Select(BackupName.Parse).OfType<BackupName>(), sessions, cancellation)
        )
        {
            yield return name;
        }
    }

    // Several at a time, because Shows may read each one's description.
    private async IAsyncEnumerable<BackupName> SiftAsync(
        IAsyncEnumerable<BackupName> backups,
        SessionList sessions,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await foreach (BackupName[] some in backups.Where(one => !sessions.IsInDoubt(one.Session)).Chunk(Parallelism))
        {
            bool[] areShown = await Task.WhenAll(some.Select(backup => Shows(backup, cancellation)));
            foreach (BackupName backup in some.Where((_, index) => areShown[index]))
            {
                yield return backup;
            }
        }
    }

    /// <summary>Lists also backups that do not count, because their session was taken for dead before they
    /// stood.</summary>
    internal async Task<List<BackupName>> ListAllAsync(CancellationToken cancellation, string? volume = null)
    {
        var backups = new List<BackupName>();
        string prefix = volume is null ? BackupName.Folder : $"{BackupName.Folder}{volume}/";
        await foreach (string key in Bucket.ListAsync(prefix, cancellation))
        {
            if (BackupName.Parse(key) is { } name && (volume is null || name.Volume == volume))
            {
                backups.Add(name);
            }
        }

        return backups;
    }

    /// <summary>Reads what a backup holds.</summary>
    /// <exception cref="BackupException">It is gone.</exception>
    /// <exception cref="MalformedDataException">It is damaged.</exception>
    public async Task<VolumeBackup> ReadAsync(BackupName name, CancellationToken cancellation) =>
        VolumeBackup.Open(
            Vault,
            name,
            await Bucket.TryReadAsync(name.Key, cancellation)
                ?? throw new BackupException($"backup {name} was removed meanwhile"),
            ChunkSize
        );

    /// <summary>Reads a chunk.</summary>
    /// <exception cref="MissingChunkException">It is missing.</exception>
    /// <exception cref="MalformedDataException">It is damaged.</exception>
    internal async Task<byte[]> ReadChunkAsync(ChunkName chunk, int length, CancellationToken cancellation)
    {
        byte[] content = Vault.Open(
            chunk.Key,
            await Bucket.TryReadAsync(chunk.Key, cancellation) ?? throw new MissingChunkException(chunk),
            length
        );
        return Vault.Identify(content) == chunk.Id
            ? content
            : throw new MalformedDataException($"{chunk.Key} in the backup's bucket holds something else");
    }

    internal async Task<IndexPage> ReadPageAsync(ChunkName page, CancellationToken cancellation) =>
        IndexPage.Decode(await ReadChunkAsync(page, IndexPage.Length, cancellation));

    /// <summary>Removes a backup. Its space comes back with <see cref="GarbageCollector"/>.</summary>
    internal Task RemoveAsync(BackupName name, CancellationToken cancellation) =>
        Bucket.RemoveAsync(name.Key, cancellation);

    /// <summary>Wipes the keys from memory.</summary>
    public void Dispose() => Vault.Dispose();
}
