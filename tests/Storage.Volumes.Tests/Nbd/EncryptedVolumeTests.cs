using Storage.Block;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>The layer that encrypts, before volumes in memory.</summary>
public sealed class EncryptedVolumeTests
{
    private const int Size = 1 << 20;
    private static readonly VolumeName s_disk = VolumeName.Parse("disk");
    private static readonly byte[] s_key = [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)];

    private readonly VirtualLoop _loop = new();
    private readonly MemoryObjectClient _client = new();
    private readonly VolumeStore _store;
    private readonly Random _random = new(7);

    public EncryptedVolumeTests() => _store = new VolumeStore(_client, _loop.TimeProvider, _random);

    [Fact]
    public void EveryRequestDoesWhatItDoesOnAPlainVolume() =>
        Run(async () =>
        {
            EncryptedVolume volume = await CreateAsync();
            Assert.Equal(Size, volume.Size);
            var model = new byte[Size];
            for (int i = 0; i < 2000; i++)
            {
                // Mostly around a few sectors, and often of a part of one.
                int length = _random.Next(_random.Next(3) == 0 ? 200_000 : 6000),
                    offset = _random.Next(_random.Next(2) == 0 ? 40_000 : Size - length);
                switch (_random.Next(8))
                {
                    case < 4:
                        byte[] data = new byte[length];
                        _random.NextBytes(data);
                        data.CopyTo(model, offset);
                        Assert.Equal(ResultCode.Ok, await WriteAsync(volume, offset, data));
                        break;
                    case 4:
                        model.AsSpan(offset, length).Clear();
                        Assert.Equal(ResultCode.Ok, await volume.ZeroAsync(offset, length));
                        break;
                    case 5:
                        int first = (offset + 4095) & ~4095,
                            end = (offset + length) & ~4095;
                        model.AsSpan(first, Math.Max(0, end - first)).Clear();
                        Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(offset, length));
                        break;
                    default:
                        Assert.Equal(model[offset..(offset + length)], await ReadAsync(volume, offset, length));
                        break;
                }
            }

            Assert.Equal(model, await ReadAsync(volume, 0, Size));
            Assert.Equal(ResultCode.Invalid, await volume.ReadAsync(Size - 1, 2, new VolumeRead()));
            Assert.Equal(ResultCode.Invalid, await volume.DiscardAsync(Size, 1));
        });

    [Fact]
    public void PartsOfOneSectorAreWrittenAtOnce() =>
        Run(async () =>
        {
            EncryptedVolume volume = await CreateAsync();
            _client.Gate = (_, _, _) => Task.Delay(TimeSpan.FromMilliseconds(_random.Next(1, 5)), _loop.TimeProvider);
            Task<ResultCode>[] writes =
            [
                .. Enumerable
                    .Range(0, 32)
                    .Select(i => WriteAsync(volume, i * 512, [.. Enumerable.Repeat((byte)i, 512)])),
                WriteAsync(volume, 16384, new byte[4096]),
            ];
            Assert.All(await Task.WhenAll(writes), result => Assert.Equal(ResultCode.Ok, result));
            byte[] read = await ReadAsync(volume, 0, 16384);
            Assert.Equal(Enumerable.Range(0, 16384).Select(i => (byte)(i / 512)), read);
        });

    [Fact]
    public void WhatIsStoredIsALuksContainerWithoutPlainText() =>
        Run(async () =>
        {
            EncryptedVolume volume = await CreateAsync();
            byte[] data = [.. Enumerable.Repeat("open words "u8.ToArray(), 1000).SelectMany(text => text)];
            await WriteAsync(volume, 8192, data);
            Volume stored = await _store.OpenAsync(s_disk);
            byte[] all = new byte[stored.Size];
            Assert.Equal(ResultCode.Ok, await stored.ReadAsync(0, all));
            Assert.Equal(-1, all.AsSpan().IndexOf("words"u8));

            LuksHeader header = LuksHeader.Read(all);
            using var cipher = new XtsCipher(header.TryUnlock("secret"u8, all));
            var sector = new byte[4096];
            cipher.Decrypt(16, all.AsSpan((int)header.DataOffset + 8192, 4096), sector);
            Assert.Equal(data[..4096], sector);

            var extents = new List<VolumeExtent>();
            Assert.Equal(ResultCode.Ok, await volume.ListExtentsAsync(0, Size, extents, 100));
            Assert.Equal(
                [new VolumeExtent(0, 8192, false), new(8192, 12288, true), new(20480, Size - 20480, false)],
                extents
            );
        });

    [Fact]
    public void ACopyWithANewKeyHasTheSameDataAndHoles() =>
        Run(async () =>
        {
            EncryptedVolume volume = await CreateAsync();
            var data = new byte[200_000];
            _random.NextBytes(data);
            await WriteAsync(volume, 5000, data);
            await WriteAsync(volume, Size - 3, [1, 2, 3]);
            byte[] key = [.. s_key.Select(value => (byte)~value)];
            VolumeName name = VolumeName.Parse("copy");
            await EncryptedCopy.MakeAsync(_store, volume, name, LuksHeader.Create(key, "new"u8), key, null, default);

            Volume stored = await _store.OpenAsync(name);
            using var copy = new EncryptedVolume(
                stored,
                LuksHeader.Read(await LuksContainers.ReadContainerAsync(stored)),
                key
            );
            Assert.Equal(await ReadAsync(volume, 0, Size), await ReadAsync(copy, 0, (int)copy.Size));
            List<VolumeExtent> before = [],
                after = [];
            await volume.ListExtentsAsync(0, Size, before, 100);
            await copy.ListExtentsAsync(0, Size, after, 100);
            Assert.Equal(before, after);
        });

    private async Task<EncryptedVolume> CreateAsync()
    {
        LuksChange container = LuksHeader.Create(s_key, "secret"u8);
        VolumeInfo info = await _store.Containers.CreateEncryptedAsync(s_disk, Size, 16, container);
        Assert.Equal(Size, info.UsableSize);
        return new EncryptedVolume(await _store.OpenAsync(s_disk), container.Header, s_key);
    }

    private static async Task<ResultCode> WriteAsync(IVolume volume, long offset, byte[] data)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
        data.CopyTo(buffer.Span);
        ValueTask<ResultCode> write = volume.WriteAsync(offset, buffer.Slice(0, data.Length));
        buffer.Release();
        return await write;
    }

    private static async Task<byte[]> ReadAsync(IVolume volume, long offset, int length)
    {
        var read = new VolumeRead();
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(offset, length, read));
        Assert.Equal(length, read.Pieces.ToArray().Sum(piece => piece.Length));
        var data = new byte[length];
        read.CopyTo(data);
        read.Clear();
        return data;
    }

    private void Run(Func<Task> test) =>
        Assert.True(
            _loop.Run(
                async () =>
                {
                    await test();
                    return true;
                },
                TimeSpan.FromHours(1)
            )
        );
}
