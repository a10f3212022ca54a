using Storage.Backup;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A backup, as the content of a new volume.</summary>
/// <param name="repository">Where it is.</param>
/// <param name="name">Its name.</param>
/// <param name="content">What it holds.</param>
/// <param name="progress">Told the share done, 0 to 1.</param>
internal sealed class BackupSource(
    Repository repository,
    BackupName name,
    VolumeBackup content,
    Action<double> progress
) : IImportSource
{
    public string Identity => IdentityOf(repository, name);

    public long Size => content.Size;

    public long DataOffset => content.DataOffset;

    public bool IsShare => content.IsShare is true;

    /// <summary>The <see cref="Identity"/> of a backup.</summary>
    public static string IdentityOf(Repository repository, BackupName name) => $"{repository.Id} {name.Key}";

    /// <summary>Whether a volume was restored from a backup of the name that it has now.</summary>
    public static async Task<bool> HasReplacedItsOriginalAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        (await ImportRecord.FindOriginAsync(store, volume, cancellation))?.Split(' ', 2) is [_, string key]
        && BackupName.Parse(key)?.Volume == volume.Name.ToString();

    public Task ReadAsync(long start, Func<long, ReadOnlyMemory<byte>, Task> take, CancellationToken cancellation)
    {
        var loop = new LoopCalls();
        return Task.Run(
            () =>
                new BackupReader(repository, content).ReadAsync(
                    (offset, data) => loop.RunAsync(() => new ValueTask(take(offset, data))),
                    progress,
                    cancellation,
                    start
                ),
            cancellation
        );
    }

    // Each chunk was compared with the hash that is its name.
    public Task CompareAsync(Volume volume, CancellationToken cancellation) => Task.CompletedTask;
}
