using Storage.Block;
using Storage.Client;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Gateway;
using Storage.Volumes;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>Which of a volume's work goes to a helper. The helper's loop runs only when the test lets it.</summary>
public sealed class HelpedVolumeTests
{
    private const int ObjectBytes = 1 << 16;
    private static readonly VolumeName s_disk = VolumeName.Parse("disk");
    private static readonly byte[] s_key = LoopsWorld.Pattern(LuksHeader.KeyLength, 1);
    private static readonly LuksChange s_container = LuksHeader.Create(s_key, "secret"u8);
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(1);

    private readonly VirtualLoop _home = new();
    private readonly VirtualLoop _helper = new();
    private readonly MemoryObjectClient _client = new();
    private readonly VolumeStore _store;
    private readonly Volume _volume;

    public HelpedVolumeTests()
    {
        _store = new VolumeStore(_client, _home.TimeProvider, new Random(1), new MemoryAuthority(_client));
        HelperLink? link = null;
        _store.Relay = new ObjectRelay(_home, _client, (_, isAlone) => isAlone ? null : link);
        link = _store.Relay.Add(_helper, _client);
        _volume = _home.Run(
            async () =>
            {
                await _store.Containers.CreateEncryptedAsync(s_disk, 16 * ObjectBytes, 16, s_container);
                return await _store.OpenAsync(s_disk, "gateway");
            },
            s_patience
        );

        // The lock is taken, and the objects are marked in the map.
        long data = s_container.Header.DataOffset;
        Assert.Equal(ResultCode.Ok, Finish(Start(() => _volume.ZeroAsync(data, 16 * ObjectBytes, true))));
    }

    private (long Reads, long Writes) Helped => (_store.Relay!.Reads, _store.Relay.Writes);

    [Fact]
    public void AGuestThatWaitsForEachAnswerStaysAtHome()
    {
        using var volume = new EncryptedVolume(_volume, s_container.Header, s_key);
        for (int i = 0; i < 10; i++)
        {
            Finish(Write(volume, 0, LoopsWorld.Pattern(4096, i)));
            Assert.Equal(LoopsWorld.Pattern(4096, i), Read(volume, 0, 4096));
        }

        Assert.Equal((0, 0), Helped);
    }

    [Fact]
    public void WritesWithoutALockStayAtHome()
    {
        Volume unlocked = _home.Run(() => _store.OpenAsync(s_disk).AsTask(), s_patience);
        Assert.False(unlocked.Route.HasHelpers);
        Assert.True(_volume.Route.HasHelpers);
    }

    [Fact]
    public void WhatAHelperEncryptsAndDecryptsIsWhatOneLoopWould()
    {
        using var helped = new EncryptedVolume(_volume, s_container.Header, s_key);
        using EncryptedVolume alone = OpenAlone();
        var random = new Random(3);
        byte[] model = new byte[helped.Size];
        for (int i = 0; i < 200; i++)
        {
            (int offset, int length) = Draw();
            byte[] data = LoopsWorld.Pattern(length, i);
            data.CopyTo(model, offset);
            MakeBusy();
            Assert.Equal(ResultCode.Ok, Finish(Write(helped, offset, data)));
            (offset, length) = Draw();
            MakeBusy();
            Assert.Equal(model[offset..(offset + length)], Read(helped, offset, length));
        }

        Assert.Equal(model, Read(alone, 0, model.Length));
        Assert.InRange(Helped.Writes, 200, int.MaxValue);

        (int, int) Draw()
        {
            int unit = random.Next(2) == 0 ? 4096 : 1;
            int length = random.Next(1, 2 * ObjectBytes / unit) * unit;
            return (random.Next((model.Length - length) / unit) * unit, length);
        }
    }

    [Fact]
    public void AHelperDecryptsWhatItReads()
    {
        using var volume = new EncryptedVolume(_volume, s_container.Header, s_key);
        byte[] data = LoopsWorld.Pattern(4096, 1);
        Finish(Write(volume, 0, data));
        var read = new VolumeRead { Cipher = new SectorCipher(s_container.Header, new XtsCipher(s_key)) };
        MakeBusy();
        Finish(Start(() => _volume.ReadAsync(s_container.Header.DataOffset, data.Length, read)));
        Assert.True(read.Pieces[0].IsDecrypted);
        Assert.Equal(data, read.Pieces[0].Data.Span);
        read.Clear();
    }

    [Fact]
    public void AWriteAtAHelperKeepsItsKeyAndHoldsUpFlushAndClose()
    {
        var volume = new EncryptedVolume(_volume, s_container.Header, s_key);
        byte[] data = LoopsWorld.Pattern(4096, 1);
        MakeBusy();
        Task<ResultCode> write = Write(volume, 0, data);
        Task<ResultCode> flush = Start(volume.FlushAsync);
        Task release = _home.Invoke(() => _volume.Lock!.ReleaseAsync().AsTask());
        volume.Dispose();
        _home.RunFor(s_patience);
        Assert.Equal((false, false, false), (write.IsCompleted, flush.IsCompleted, release.IsCompleted));

        Assert.Equal(ResultCode.Ok, Finish(write));
        _home.Run(() => Task.WhenAll(flush, release), s_patience);
        using EncryptedVolume alone = OpenAlone();
        Assert.Equal(data, Read(alone, 0, data.Length));
    }

    private EncryptedVolume OpenAlone() =>
        new(_home.Run(() => _store.OpenAsync(s_disk).AsTask(), s_patience), s_container.Header, s_key);

    // Two reads of the container's header are under way at once, so the next operations may leave.
    private void MakeBusy()
    {
        var held = new TaskCompletionSource();
        _client.Gate = (_, _, _) => held.Task;
        Task<ResultCode>[] reads =
        [
            .. Enumerable.Range(0, 2).Select(_ => Start(() => _volume.ReadAsync(0, new byte[1]))),
        ];
        _client.Gate = null;
        held.SetResult();
        Array.ForEach(reads, read => Finish(read));
    }

    private Task<ResultCode> Start(Func<ValueTask<ResultCode>> request) => _home.Invoke(() => request().AsTask());

    private ResultCode Finish(Task<ResultCode> request)
    {
        for (int turn = 0; turn < 100 && !request.IsCompleted; turn++)
        {
            _home.RunFor(TimeSpan.FromMilliseconds(1));
            _helper.RunFor(TimeSpan.FromMilliseconds(1));
        }

        return _home.Run(() => request, TimeSpan.Zero);
    }

    private Task<ResultCode> Write(EncryptedVolume volume, long offset, byte[] data)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
        data.CopyTo(buffer.Span);
        Task<ResultCode> write = Start(() => volume.WriteAsync(offset, buffer.Slice(0, data.Length)));
        buffer.Release();
        return write;
    }

    private byte[] Read(EncryptedVolume volume, long offset, int length)
    {
        var read = new VolumeRead();
        Assert.Equal(ResultCode.Ok, Finish(Start(() => volume.ReadAsync(offset, length, read))));
        byte[] data = new byte[length];
        read.CopyTo(data);
        read.Clear();
        return data;
    }
}
