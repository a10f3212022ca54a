using Storage.Backup;

namespace Storage.Backup.Tests;

/// <summary>What the command does, for images in memory.</summary>
internal static class BackupKit
{
    public static readonly SessionOptions Quick = new(
        TimeSpan.FromMilliseconds(20),
        TimeSpan.FromMilliseconds(400),
        "this machine"
    );

    public static Task<Repository> OpenAsync(
        IBucket bucket,
        byte[]? passphrase = null,
        SessionOptions? sessions = null
    ) => Repository.OpenAsync(bucket, passphrase, true, TimeProvider.System, sessions ?? Quick, default);

    /// <summary>Backs an image up as <c>vm</c>, or under another name.</summary>
    public static async Task<BackupName> BackUpAsync(
        this Repository repository,
        MemoryImage image,
        string volume = "vm",
        int second = 0
    )
    {
        await using BackupSession session = await BackupSession.BeginAsync(repository, volume, volume, null, default);
        return await FinishAsync(repository, session, image, volume, second);
    }

    public static async Task<BackupName> FinishAsync(
        Repository repository,
        BackupSession session,
        MemoryImage image,
        string volume,
        int second
    )
    {
        IReadOnlyList<BackupName> before = await repository.ListAsync(volume, default);
        VolumeBackup? previous = before.Count == 0 ? null : await repository.ReadAsync(before[^1], default);
        bool isIncremental = previous is not null && image.ListsChanges;
        image.ListsChanges = isIncremental;
        (IReadOnlyList<string?> pages, long read, long added) = await new BackupWriter(
            repository,
            session,
            image
        ).WriteAsync(previous, isIncremental, null, default);
        var backup = new VolumeBackup
        {
            VolumeId = volume,
            Size = image.Size,
            Snapshot = "s",
            SnapshotId = 1,
            ReadBytes = read,
            AddedBytes = added,
            Pages = pages,
        };
        var name = new BackupName(volume, DateTimeOffset.UnixEpoch.AddSeconds(second), session.Id);
        await session.FinishAsync(name, backup, default);
        image.ForgetChanges();
        return name;
    }

    public static async Task<byte[]> RestoreAsync(this Repository repository, BackupName name)
    {
        VolumeBackup backup = await repository.ReadAsync(name, default);
        var content = new byte[backup.Size];
        await new BackupReader(repository, backup).ReadAsync(
            (offset, data) =>
            {
                data.CopyTo(content.AsMemory((int)offset));
                return Task.CompletedTask;
            },
            null,
            default
        );
        return content;
    }

    public static byte[] Bytes(this Random random, int count)
    {
        var bytes = new byte[count];
        random.NextBytes(bytes);
        return bytes;
    }
}
