using System.Text;
using Storage.Backup;
using Storage.Tests.Kit.Tools;
using Storage.Wire;
using Xunit;

namespace Storage.Backup.Tests;

public sealed class BackupFormatTests
{
    private static readonly string s_golden = Checkout.PathOf("tests/vectors/backup");

    /// <summary>A bucket as the first release with backups wrote it.</summary>
    [Theory]
    [Trait("Length", "long")]
    [InlineData("plain", null)]
    [InlineData("encrypted", "a passphrase")]
    public async Task BackupsOfTheFirstFormatCanBeRead(string folder, string? passphrase)
    {
        var bucket = new MemoryBucket();
        string root = Path.Combine(s_golden, folder);
        foreach (string file in Directory.EnumerateFiles(root, "*", SearchOption.AllDirectories))
        {
            bucket.Objects[Path.GetRelativePath(root, file)] = await File.ReadAllBytesAsync(file);
        }

        using Repository repository = await BackupKit.OpenAsync(
            bucket,
            passphrase is null ? null : Encoding.UTF8.GetBytes(passphrase)
        );
        IReadOnlyList<BackupName> backups = await repository.ListAsync("fast/vm1", default);
        Assert.Equal(
            ["fast/vm1@1970-01-01T00:00:00Z", "fast/vm1@1970-01-01T00:00:07Z"],
            backups.Select(b => b.ToString())
        );
        byte[] first = await repository.RestoreAsync(backups[0]);
        Assert.Equal(GoldenImage(1), first);
        Assert.Equal(GoldenImage(2), await repository.RestoreAsync(backups[1]));
    }

    [Fact]
    public async Task DamagedObjectsAreRefused()
    {
        var bucket = new MemoryBucket();
        using Repository repository = await BackupKit.OpenAsync(bucket);
        var image = new MemoryImage(1 << 20);
        image.Write(0, GoldenImage(2));
        BackupName name = await repository.BackUpAsync(image);
        byte[] config = bucket.Objects[RepositorySettings.Key];
        byte[] backup = repository.Vault.Open(name.Key, bucket.Objects[name.Key], 1 << 20);
        byte[] sealedBackup = bucket.Objects[name.Key];
        var random = new Random(7);
        for (int i = 0; i < 20_000; i++)
        {
            Refuses(Damage(config, random), bytes => RepositorySettings.Decode(bytes));
            Refuses(Damage(backup, random), bytes => VolumeBackup.Decode(bytes, "x", repository.ChunkSize));
            byte[] changed = Damage(sealedBackup, random);
            Assert.True(
                changed.AsSpan().SequenceEqual(sealedBackup)
                    || Refuses(changed, bytes => repository.Vault.Open(name.Key, bytes, 1 << 20))
            );
            string text = Encoding.Latin1.GetString(Damage(Encoding.ASCII.GetBytes(name.Key), random));
            Assert.True(BackupName.Parse(text) is null or { Volume.Length: > 0 });
            _ = ChunkName.TryParse(text, out _);
            Refuses(random.Bytes(random.Next(100)), bytes => IndexPage.Decode(bytes));
        }
    }

    internal static byte[] GoldenImage(int seed)
    {
        var content = new byte[100_000];
        for (int i = seed * 10_000; i < 60_000; i++)
        {
            content[i] = (byte)(i * seed / 100);
        }

        return content;
    }

    private static bool Refuses(byte[] bytes, Action<byte[]> read)
    {
        try
        {
            read(bytes);
            return false;
        }
        catch (MalformedDataException)
        {
            return true;
        }
    }

    private static byte[] Damage(byte[] bytes, Random random)
    {
        byte[] damaged = random.Next(4) == 0 ? bytes[..random.Next(bytes.Length)] : [.. bytes];
        for (int i = random.Next(4); i >= 0 && damaged.Length > 0; i--)
        {
            damaged[random.Next(damaged.Length)] = (byte)random.Next(256);
        }

        return damaged;
    }
}
