using Storage.Block;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Encryption together with resizing, clones, snapshots and copies.</summary>
public sealed class EncryptedSizeTests
{
    private const int Offset = LuksHeader.DefaultDataOffset;
    private const int Size = 64 << 10;
    private const int Half = Size / 2;
    private static readonly byte[] s_key = [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)];
    private static readonly LuksChange s_container = LuksHeader.Create(s_key, "secret"u8);
    private static readonly byte[] s_content = [.. Enumerable.Range(0, Size).Select(i => (byte)((i % 251) + 1))];

    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void AnEncryptedCloneIsShrunkToWholeSectors() =>
        _world.Run(async () =>
        {
            await MakeCloneAsync();
            VolumeInfo shrunk = await Store.ResizeAsync(Name("clone"), Offset + Half + 512, allowShrink: true);
            Assert.Equal(Half + 4096, shrunk.UsableSize);
            await Store.ResizeAsync(Name("clone"), Offset + Size);
            byte[] expected = [.. s_content[..(Half + 4096)], .. new byte[Half - 4096]];
            Assert.Equal(expected, await ReadAsync("clone"));
        });

    [Theory]
    [InlineData("clone", 512)]
    [InlineData("clone", 1001)]
    [InlineData("disk", 512)]
    public void ASectorThatAnOlderReleaseCutInTwoReadsAsZeroes(string name, int cut) =>
        _world.Run(async () =>
        {
            await MakeCloneAsync();
            Volume volume = await Store.OpenAsync(Name(name));
            await Store.Locks.RunLockedAsync(
                volume,
                async () => await Store.Resizer.CutAsync(volume, Offset + Half + cut, default),
                default
            );
            await Store.ResizeAsync(Name(name), Offset + Size);
            byte[] expected = [.. s_content[..Half], .. new byte[Half]];
            Assert.Equal(expected, await ReadAsync(name));
        });

    [Fact]
    public void AnEncryptedVolumeIsNotShrunkIntoItsKeys() =>
        _world.Run(async () =>
        {
            await MakeCloneAsync();
            await RefusalAsync(() => Store.ResizeAsync(Name("disk"), Size, allowShrink: true).AsTask());
            Assert.Equal(s_content, await ReadAsync("disk"));
        });

    [Fact]
    public void AContainerIsNotAdoptedIfItIsCutOffOrASnapshotIsOlderThanIt() =>
        _world.Run(async () =>
        {
            await Store.CreateAsync(Name("disk"), 1 << 20);
            await Store.CreateSnapshotAsync(Name("disk@plain"));
            await LuksContainers.ChangeContainerAsync(await Store.OpenAsync(Name("disk")), s_container);
            Assert.Contains("cut off", (await RefusalAsync(AdoptAsync)).Message, StringComparison.Ordinal);
            await Store.ResizeAsync(Name("disk"), Offset + Size);
            await Store.CreateSnapshotAsync(Name("disk@container"));
            Assert.Contains("disk@plain", (await RefusalAsync(AdoptAsync)).Message, StringComparison.Ordinal);
            await Store.RemoveSnapshotAsync(Name("disk@plain"));
            await AdoptAsync();
            Assert.Equal(Size, (await Store.GetAsync(Name("disk"))).UsableSize);

            Task AdoptAsync() => Store.Containers.AdoptContainerAsync(Name("disk")).AsTask();
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnEncryptedCopyOfAPlainVolumeDecryptsToItsZeroesUnlessItIsSparse(bool sparse) =>
        _world.Run(async () =>
        {
            await Store.CreateAsync(Name("disk"), Size);
            Volume plain = await Store.OpenAsync(Name("disk"));
            await WriteAsync(plain, s_content[..Half]);
            await EncryptedCopy.MakeAsync(Store, plain, Name("copy"), s_container, s_key, null, default, sparse);
            byte[] expected = [.. s_content[..Half], .. new byte[Half]];
            Assert.Equal(expected, await ReadAsync("copy"));

            // As dm-crypt does: every sector is decrypted, whatever it holds.
            var stored = new byte[Size];
            await (await Store.OpenAsync(Name("copy"))).ReadAsync(Offset, stored);
            Assert.Equal(sparse, !stored.AsSpan(Half).ContainsAnyExcept((byte)0));
            using var cipher = new XtsCipher(s_key);
            for (int at = 0; at < Size; at += 4096)
            {
                cipher.Decrypt((ulong)(at / 512), stored.AsSpan(at, 4096), stored.AsSpan(at, 4096));
            }

            Assert.Equal(!sparse, stored.SequenceEqual(expected));
        });

    private static async Task WriteAsync(IVolume volume, byte[] data)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
        data.CopyTo(buffer.Span);
        Assert.Equal(ResultCode.Ok, await volume.WriteAsync(0, buffer.Slice(0, data.Length)));
        buffer.Release();
    }

    private async Task MakeCloneAsync()
    {
        await Store.Containers.CreateEncryptedAsync(Name("disk"), Size, VolumeInfo.DefaultObjectOrder, s_container);
        using EncryptedVolume volume = await OpenAsync("disk");
        await WriteAsync(volume, s_content);
        await Store.CreateSnapshotAsync(Name("disk@s"));
        await Store.Clones.CloneAsync(Name("disk@s"), Name("clone"));
    }

    private async Task<EncryptedVolume> OpenAsync(string name) =>
        new(await Store.OpenAsync(Name(name)), s_container.Header, s_key);

    private async Task<byte[]> ReadAsync(string name)
    {
        using EncryptedVolume volume = await OpenAsync(name);
        var read = new VolumeRead();
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, Size, read));
        var data = new byte[Size];
        read.CopyTo(data);
        read.Clear();
        return data;
    }
}
