using Storage.Backup;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Backup.Tests;

public sealed class GarbageCollectorTests
{
    private const int Chunk = 1 << 20;

    [Fact]
    public async Task WhatNoBackupNamesGoes()
    {
        var bucket = new MemoryBucket();
        using Repository repository = await BackupKit.OpenAsync(bucket);
        var random = new Random(1);
        var image = new MemoryImage(8 * Chunk);
        image.Write(0, random.Bytes(8 * Chunk));
        BackupName first = await repository.BackUpAsync(image);
        image.Write(0, random.Bytes(2 * Chunk));
        BackupName second = await repository.BackUpAsync(image, second: 1);
        Assert.Equal(12, Chunks(bucket));
        await repository.RemoveAsync(first, default);
        Assert.Equal(new GarbageReport(3, 0), await new GarbageCollector(repository, null).RunAsync(default));
        Assert.Equal(9, Chunks(bucket));
        Assert.Equal(image.Content, await repository.RestoreAsync(second));
        await repository.RemoveAsync(second, default);
        await new GarbageCollector(repository, null).RunAsync(default);
        Assert.Equal(["config"], bucket.Objects.Keys);
    }

    [Fact]
    public async Task ItWaitsForBackupsThatWereRunning()
    {
        var bucket = new MemoryBucket();
        using Repository repository = await BackupKit.OpenAsync(bucket);
        byte[] content = new Random(1).Bytes(3 * Chunk);
        var image = new MemoryImage(3 * Chunk);
        image.Write(0, content);
        BackupName old = await repository.BackUpAsync(image);
        BackupName kept;
        await using (BackupSession running = await BackupSession.BeginAsync(repository, "b", "b", null, default))
        {
            await repository.RemoveAsync(old, default);
            Assert.Equal(new GarbageReport(0, 4), await new GarbageCollector(repository, null).RunAsync(default));

            // Who begins now uses nothing of what is to go.
            var later = new MemoryImage(3 * Chunk);
            later.Write(0, content);
            await repository.BackUpAsync(later, "c");
            Assert.Equal(8, Chunks(bucket));
            var same = new MemoryImage(3 * Chunk);
            same.Write(0, content);
            kept = await BackupKit.FinishAsync(repository, running, same, "b", 0);
        }

        await new GarbageCollector(repository, null).RunAsync(default);
        Assert.Equal(content, await repository.RestoreAsync(kept));
        foreach (BackupName backup in await repository.ListAsync(null, default))
        {
            Assert.Equal(content, await repository.RestoreAsync(backup));
        }
    }

    /// <summary>Writers, removals and several collections at once, some of them cut off: whatever is in the list can be
    /// restored at any time.</summary>
    [Fact]
    [Sweep]
    public async Task ItNeverTakesWhatABackupUses()
    {
        foreach (int seed in Effort.Seeds(2, 12, first: 0))
        {
            var bucket = new MemoryBucket(seed);
            using Repository repository = await BackupKit.OpenAsync(bucket);
            byte[][] contents = [.. Enumerable.Range(0, 6).Select(i => new Random(i).Bytes(Chunk))];
            var expected = new System.Collections.Concurrent.ConcurrentDictionary<BackupName, byte[]>();
            Task[] writers =
            [
                .. Enumerable
                    .Range(0, 4)
                    .Select(volume => Task.Run(() => WriteAsync(volume, new Random(seed * 10 + volume)))),
            ];
            Task collecting = Task.Run(async () =>
            {
                while (!Task.WhenAll(writers).IsCompleted)
                {
                    await Task.WhenAll(CollectAsync(), CollectAsync());
                }
            });
            await Task.WhenAll(writers);
            await collecting;
            await CollectAsync();
            IReadOnlyList<BackupName> left = await repository.ListAsync(null, default);
            Assert.True(left.Count == expected.Count, $"seed {seed}: {left.Count} backups, not {expected.Count}");
            foreach (BackupName backup in left)
            {
                Assert.True(
                    (await repository.RestoreAsync(backup)).AsSpan().SequenceEqual(expected[backup]),
                    $"seed {seed}: {backup} has changed"
                );
            }

            async Task WriteAsync(int volume, Random random)
            {
                var image = new MemoryImage(4 * Chunk);
                var mine = new Queue<BackupName>();
                for (int i = 0; i < 8; i++)
                {
                    image.Write(random.Next(4) * Chunk, contents[random.Next(contents.Length)]);
                    BackupName name = await repository.BackUpAsync(image, $"vm{volume}", i);
                    expected[name] = [.. image.Content];
                    mine.Enqueue(name);
                    if (random.Next(3) > 0)
                    {
                        BackupName old = mine.Dequeue();
                        expected.TryRemove(old, out _);
                        await repository.RemoveAsync(old, default);
                    }
                }
            }

            async Task CollectAsync()
            {
                try
                {
                    await new GarbageCollector(repository, null).RunAsync(default);
                }
                catch (MissingChunkException)
                {
                    // It read a backup that was removed meanwhile, and gave up.
                }
            }
        }
    }

    private static int Chunks(MemoryBucket bucket) =>
        bucket.Objects.Keys.Count(key => key.StartsWith("chunks/", StringComparison.Ordinal));
}
