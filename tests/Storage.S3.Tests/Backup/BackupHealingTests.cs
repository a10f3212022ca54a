using System.Runtime.CompilerServices;
using Xunit;

namespace Storage.Backup.Tests;

/// <summary>Backups after the store has lost or changed something, and what a small backup asks of the store.</summary>
public sealed class BackupHealingTests
{
    private const int Chunk = 1 << 20;

    private readonly MemoryBucket _bucket = new();
    private readonly Random _random = new(3);

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task TheNextBackupHealsWhatVerifyFoundAlsoInOlderBackups(bool isPage, bool isMissing)
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        MemoryImage image = MakeImage();
        BackupName first = await repository.BackUpAsync(image);
        foreach (string key in Chunks(isPage))
        {
            Damage(key, isMissing);
        }

        Assert.NotNull(await VerifyAsync(repository, first));
        BackupName second = await repository.BackUpAsync(image, second: 1);
        Assert.DoesNotContain(_bucket.Objects.Keys, key => key.StartsWith("damaged/", StringComparison.Ordinal));
        Assert.Equal(image.Content, await repository.RestoreAsync(second));
        Assert.Null(await VerifyAsync(repository, first));
    }

    [Fact]
    public async Task ABackupThatReadsTheWholeVolumeTrustsOnlyWhatTheStoreLists()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        MemoryImage image = MakeImage();
        await repository.BackUpAsync(image);
        Damage(Chunks(isPage: false)[0], isMissing: true);
        image.ListsChanges = false;
        Assert.Equal(image.Content, await repository.RestoreAsync(await repository.BackUpAsync(image, second: 1)));
    }

    [Fact]
    public async Task AnotherVolumeDoesNotBuildOnADamagedChunk()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        MemoryImage image = MakeImage();
        BackupName first = await repository.BackUpAsync(image);
        Damage(Chunks(isPage: false)[0], isMissing: false);
        Assert.NotNull(await VerifyAsync(repository, first));
        Assert.Equal(image.Content, await repository.RestoreAsync(await repository.BackUpAsync(image, "twin")));
    }

    [Fact]
    public async Task ALostIndexStopsNoBackupAndTheCollectionNamesWhatToRemove()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        MemoryImage image = MakeImage();
        BackupName first = await repository.BackUpAsync(image);
        Damage(Chunks(isPage: true)[0], isMissing: true);
        image.Write(0, _random.Bytes(10));
        BackupName second = await repository.BackUpAsync(image, second: 1);
        var collector = new GarbageCollector(repository, null);
        Exception refusal = await Assert.ThrowsAsync<MissingChunkException>(() => collector.RunAsync(default));
        Assert.Contains($"backup rm {first}", refusal.Message, StringComparison.Ordinal);
        await repository.RemoveAsync(first, default);
        await collector.RunAsync(default);
        Assert.DoesNotContain(_bucket.Objects.Keys, key => key.StartsWith("damaged/", StringComparison.Ordinal));
        Assert.Equal(image.Content, await repository.RestoreAsync(second));
    }

    [Fact]
    public async Task QuestionsAboutChunksListLittleOfALargeRepository()
    {
        for (uint i = 0; i < 20_000; i++)
        {
            _bucket.Objects[new ChunkName(new ChunkId(0, i), 1).Key] = [1];
        }

        var counting = new CountingBucket(_bucket);
        var finder = new ChunkFinder(counting);
        for (uint i = 0; i < 40; i++)
        {
            Assert.Equal(1u, Assert.Single(await finder.FindAsync(new ChunkId(0, i), default)).Session);
        }

        Assert.InRange(counting.Listed, 40, 1100);
    }

    [Fact]
    public async Task ManyQuestionsAboutASmallRepositoryCostFewRequests()
    {
        var there = new ChunkName(new ChunkId(0, 999), 1);
        _bucket.Objects[there.Key] = [1];
        var counting = new CountingBucket(_bucket);
        var finder = new ChunkFinder(counting);
        for (uint i = 0; i < 1000; i++)
        {
            Assert.Equal(i == 999 ? [there] : [], await finder.FindAsync(new ChunkId(0, i), default));
        }

        Assert.Equal(16, counting.Listings);
    }

    [Fact]
    public async Task GarbageOfExpiredBackupsIsCollectedOnceADay()
    {
        var clock = new MovedClock();
        using Repository repository = await Repository.OpenAsync(_bucket, null, true, clock, BackupKit.Quick, default);
        var expired = new ExpiredBackups(repository);
        await repository.BackUpAsync(MakeImage(), "other");
        MemoryImage image = MakeImage();
        await repository.BackUpAsync(image);
        image.Write(0, _random.Bytes(10));
        await repository.BackUpAsync(image, second: 1);
        IReadOnlyList<BackupName> both = await repository.ListAsync("vm", default);
        Assert.Single(await expired.ExpireAsync(both, new Retention(1, 0, 0, 0, 0), DateTimeOffset.MaxValue, default));
        Assert.False(await expired.IsCollectionDueAsync(default));
        clock.Ahead = TimeSpan.FromHours(25);
        Assert.True(await expired.IsCollectionDueAsync(default));
        Assert.Equal(2, (await expired.CollectAsync(null, default)).Removed);
        Assert.False(await expired.IsCollectionDueAsync(default));
    }

    private static Task<string?> VerifyAsync(Repository repository, BackupName name) =>
        new BackupVerifier(repository).CheckAsync(name, null, default);

    private MemoryImage MakeImage()
    {
        var image = new MemoryImage(3 * Chunk);
        image.Write(0, _random.Bytes(2 * Chunk));
        return image;
    }

    private string[] Chunks(bool isPage) =>
        [
            .. _bucket
                .Objects.Where(one => one.Key.StartsWith(ChunkName.Folder, StringComparison.Ordinal))
                .Where(one => isPage == (one.Value.Length < Chunk))
                .Select(one => one.Key),
        ];

    private void Damage(string key, bool isMissing)
    {
        _bucket.Objects[key][20] ^= 1;
        if (isMissing)
        {
            _bucket.Objects.TryRemove(key, out _);
        }
    }

    private sealed class MovedClock : TimeProvider
    {
        public TimeSpan Ahead { get; set; }

        public override DateTimeOffset GetUtcNow() => base.GetUtcNow() + Ahead;
    }

    private sealed class CountingBucket(IBucket inner) : IBucket
    {
        public int Listings { get; private set; }

        public int Listed { get; private set; }

        public Task<byte[]?> TryReadAsync(string name, CancellationToken cancellation) =>
            inner.TryReadAsync(name, cancellation);

        public Task WriteAsync(string name, byte[] content, CancellationToken cancellation) =>
            inner.WriteAsync(name, content, cancellation);

        public Task<bool> TryCreateAsync(string name, byte[] content, CancellationToken cancellation) =>
            inner.TryCreateAsync(name, content, cancellation);

        public Task RemoveAsync(string name, CancellationToken cancellation) => inner.RemoveAsync(name, cancellation);

        public async IAsyncEnumerable<string> ListAsync(
            string prefix,
            [EnumeratorCancellation] CancellationToken cancellation
        )
        {
            Listings++;
            await foreach (string name in inner.ListAsync(prefix, cancellation))
            {
                Listed++;
                yield return name;
            }
        }
    }
}
