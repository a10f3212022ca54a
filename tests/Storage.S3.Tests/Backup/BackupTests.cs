using Storage.Backup;
using Storage.Wire;
using Xunit;

namespace Storage.Backup.Tests;

public sealed class BackupTests
{
    private const int Chunk = 1 << 20;
    private readonly MemoryBucket _bucket = new();
    private readonly Random _random = new(1);

    [Theory]
    [InlineData(0)]
    [InlineData(512)]
    [InlineData(Chunk)]
    [InlineData((9 * Chunk) + 1000)]
    public async Task WhatIsRestoredIsWhatWasBackedUp(int size)
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        var image = new MemoryImage(size);
        if (size > 0)
        {
            image.Write(size - 100, _random.Bytes(100));
            image.Write(0, _random.Bytes(Math.Min(size, 5000)));
        }

        Assert.Equal(image.Content, await repository.RestoreAsync(await repository.BackUpAsync(image)));
    }

    [Theory]
    [InlineData("word\n", "word")]
    [InlineData("word", "\ufeffword \r\n")]
    public void APassphraseOpensBackupsHoweverItsFileEnds(string set, string given)
    {
        var settings = RepositorySettings.Create(System.Text.Encoding.UTF8.GetBytes(set), memoryKiB: 64);

        Assert.Equal(
            settings.Unlock(System.Text.Encoding.UTF8.GetBytes(set)),
            settings.Unlock(System.Text.Encoding.UTF8.GetBytes(given))
        );
        Assert.Throws<BackupException>(() => settings.Unlock([.. "other"u8]));
    }

    [Fact]
    public async Task OnlyWhatHasChangedIsReadAndStored()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        var image = new MemoryImage(20 * Chunk);
        image.Write(0, _random.Bytes(20 * Chunk));
        var backups = new List<(BackupName, byte[])> { (await repository.BackUpAsync(image), [.. image.Content]) };
        for (int i = 1; i < 5; i++)
        {
            image.Write((3 * Chunk) + (i * 4096), _random.Bytes(10));
            image.Write(Chunk * (i + 10), new byte[Chunk]);
            _bucket.Written.Clear();
            backups.Add((await repository.BackUpAsync(image, second: i), [.. image.Content]));
            Assert.Equal(2, _bucket.Written.Count(name => name.StartsWith("chunks/", StringComparison.Ordinal)));
            Assert.Equal(2 * Chunk, (await repository.ReadAsync(backups[^1].Item1, default)).ReadBytes);
        }

        foreach ((BackupName name, byte[] content) in backups)
        {
            Assert.Equal(content, await repository.RestoreAsync(name));
        }
    }

    [Fact]
    public async Task TheSameContentIsStoredOnce()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        byte[] content = _random.Bytes(3 * Chunk);
        var image = new MemoryImage(6 * Chunk);
        image.Write(0, content);
        await repository.BackUpAsync(image, "one");
        var other = new MemoryImage(4 * Chunk);
        other.Write(Chunk, content);
        _bucket.Written.Clear();
        BackupName name = await repository.BackUpAsync(other, "two");
        Assert.Single(_bucket.Written, key => key.StartsWith("chunks/", StringComparison.Ordinal)); // the index
        Assert.Equal(other.Content, await repository.RestoreAsync(name));
    }

    [Fact]
    public async Task WhatWasCutOffDoesNotComeBackWhenAVolumeGrows()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        var image = new MemoryImage(4 * Chunk);
        image.Write(0, _random.Bytes(4 * Chunk));
        await repository.BackUpAsync(image);
        int second = 0;
        foreach (int size in (int[])[Chunk + 5000, 4 * Chunk, 2 * Chunk, 3 * Chunk, 100, 5 * Chunk])
        {
            image.Resize(size);
            BackupName name = await repository.BackUpAsync(image, second: ++second);
            Assert.Equal(image.Content, await repository.RestoreAsync(name));
        }
    }

    [Fact]
    public async Task ABackupThatIsCutOffGoesOnWhereItWas()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        var image = new MemoryImage(40 * Chunk);
        image.Write(0, _random.Bytes(40 * Chunk));
        int cuts = 0;
        BackupName? name = null;
        while (name is null)
        {
            _bucket.FailAfter(9);
            try
            {
                name = await repository.BackUpAsync(image);
            }
            catch (BackupException)
            {
                cuts++;
                Assert.InRange(cuts, 1, 10);
                Assert.Empty(await repository.ListAsync(null, default));
            }
        }

        Assert.Equal(image.Content, await repository.RestoreAsync(name));
        Assert.Equal(
            41,
            _bucket.Written.Where(key => key.StartsWith("chunks/", StringComparison.Ordinal)).Distinct().Count()
        );
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task APassphraseIsNeededAndNothingCanBeChangedWithoutIt()
    {
        byte[] passphrase = [.. "secret"u8];
        (await BackupKit.OpenAsync(_bucket, passphrase)).Dispose();
        Assert.Equal(256 << 10, RepositorySettings.Decode(_bucket.Objects[RepositorySettings.Key]).Argon2id!.MemoryKib);

        // That price is paid at each opening, so the rest of the test lowers it.
        _bucket.Objects[RepositorySettings.Key] = RepositorySettings.Create(passphrase, memoryKiB: 64).Encode();
        using Repository repository = await BackupKit.OpenAsync(_bucket, passphrase);
        var image = new MemoryImage(2 * Chunk);
        image.Write(0, new byte[Chunk]);
        image.Write(10, [.. "a text that nobody is to see"u8]);
        image.Write(Chunk, _random.Bytes(100));
        BackupName name = await repository.BackUpAsync(image);
        Assert.DoesNotContain(_bucket.Objects.Values, bytes => bytes.AsSpan().IndexOf("nobody"u8) >= 0);
        await Assert.ThrowsAsync<BackupException>(() => BackupKit.OpenAsync(_bucket));
        await Assert.ThrowsAsync<BackupException>(() => BackupKit.OpenAsync(_bucket, [.. "other"u8]));
        using Repository again = await BackupKit.OpenAsync(_bucket, passphrase);
        Assert.Equal(image.Content, await again.RestoreAsync(name));

        // One object in the place of another.
        string[] chunks = [.. _bucket.Objects.Keys.Where(key => key.StartsWith("chunks/", StringComparison.Ordinal))];
        foreach (string key in chunks)
        {
            byte[] before = _bucket.Objects[key];
            _bucket.Objects[key] = _bucket.Objects[chunks.First(other => other != key)];
            Assert.NotNull(await new BackupVerifier(repository).CheckAsync(name, null, default));
            _bucket.Objects[key] = before;
        }

        Assert.Null(await new BackupVerifier(repository).CheckAsync(name, null, default));

        // Others' settings, without encryption.
        var plain = new MemoryBucket();
        (await BackupKit.OpenAsync(plain)).Dispose();
        _bucket.Objects["config"] = plain.Objects["config"];
        await Assert.ThrowsAsync<BackupException>(() => BackupKit.OpenAsync(_bucket, passphrase));
    }

    [Fact]
    public async Task AVolumeIsBackedUpByOneAtATime()
    {
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        await using BackupSession first = await BackupSession.BeginAsync(repository, "vm", "vm", null, default);
        await Assert.ThrowsAsync<BackupRunningException>(() => repository.BackUpAsync(new MemoryImage(Chunk)));
        await repository.BackUpAsync(new MemoryImage(Chunk), "other");
        await BackupKit.FinishAsync(repository, first, new MemoryImage(Chunk), "vm", 0);
    }

    [Fact]
    public async Task WhoWasTakenForDeadDoesNotCountWhenHeComesBack()
    {
        using Repository sleeper = await BackupKit.OpenAsync(
            _bucket,
            null,
            new SessionOptions(TimeSpan.FromHours(1), TimeSpan.FromHours(1), "another machine")
        );
        using Repository repository = await BackupKit.OpenAsync(_bucket);
        await using BackupSession asleep = await BackupSession.BeginAsync(sleeper, "vm", "vm", null, default);
        var waits = new List<string>();
        await using (await BackupSession.BeginAsync(repository, "vm", "vm", waits.Add, default))
        {
            Assert.Single(waits);
        }

        await Assert.ThrowsAsync<BackupException>(() =>
            BackupKit.FinishAsync(sleeper, asleep, new MemoryImage(Chunk), "vm", 0)
        );
        Assert.Empty(await repository.ListAsync(null, default));
    }

    [Fact]
    public void TheNewestOfEachPeriodStays()
    {
        var now = new DateTimeOffset(2026, 3, 15, 12, 0, 0, TimeSpan.Zero);
        BackupName[] backups =
        [
            .. Enumerable.Range(0, 24 * 100).Select(hour => new BackupName("vm", now.AddHours(-hour), (uint)hour)),
        ];
        HashSet<BackupName> expired =
        [
            .. new Retention(2, 3, 4, 3, 3).FindExpired([.. Enumerable.Reverse(backups)], one => one.Time),
        ];
        Assert.Equal(
            [
                "2026-03-15T12",
                "2026-03-15T11",
                "2026-03-15T10",
                "2026-03-14T23",
                "2026-03-13T23",
                "2026-03-12T23",
                "2026-03-08T23",
                "2026-03-01T23",
                "2026-02-28T23",
                "2026-01-31T23",
            ],
            backups.Where(backup => !expired.Contains(backup)).Select(backup => $"{backup.Time:yyyy-MM-ddTHH}")
        );
        Assert.Empty(new Retention(0, 0, 0, 0, 0).FindExpired([.. Enumerable.Reverse(backups)], one => one.Time));
        Assert.Equal(
            backups.Length - 1,
            new Retention(0, 0, 1, 0, 0).FindExpired([.. Enumerable.Reverse(backups)], one => one.Time).Count
        );
    }
}
