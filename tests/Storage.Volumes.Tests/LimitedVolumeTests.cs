using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Wire;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Limits of a volume, on virtual time, before a volume that answers at once.</summary>
public sealed class LimitedVolumeTests
{
    private const int Small = 4096;
    private const int Large = 1 << 20;

    private readonly VirtualLoop _loop = new();
    private readonly InstantVolume _below = new();
    private readonly VolumeLoad _load;
    private readonly LimitedVolume _volume;
    private readonly BufferPool _pool = new();

    public LimitedVolumeTests()
    {
        _load = new VolumeLoad(_loop.TimeProvider);
        _volume = new LimitedVolume(_below, _loop.TimeProvider, _load);
    }

    [Theory]
    [InlineData("Operations", 200, Small)]
    [InlineData("WriteOperations", 20_000, Small)]
    [InlineData("Bytes", 64 << 20, Large)]
    [InlineData("WriteBytes", 1 << 20, Large)] // each request is a second's worth
    [InlineData("WriteBytes", 10_000_000, Small)]
    public void ARateIsKeptWithinTwoPercent(string limited, long perSecond, int length) =>
        Run(async () =>
        {
            LimitKind kind = Enum.Parse<LimitKind>(limited);
            Limit(kind, new RateLimit(perSecond));
            const int Seconds = 20;
            (long operations, long bytes) = await WriteForAsync(TimeSpan.FromSeconds(Seconds), length);
            double rate = (double)(kind >= LimitKind.Bytes ? bytes : operations) / Seconds;
            Assert.InRange(
                rate,
                perSecond * 0.98,
                (perSecond * 1.02) + (kind >= LimitKind.Bytes ? length / Seconds : 0)
            );
            Assert.True(_load.Take().Counts.HeldBack > TimeSpan.Zero);
        });

    [Fact]
    public void ABurstLastsAsLongAsItSaysAndComesBackAfterAQuietTime() =>
        Run(async () =>
        {
            Limit(LimitKind.Operations, new RateLimit(100, 1000, TimeSpan.FromSeconds(5)));
            for (int round = 0; round < 2; round++)
            {
                Assert.InRange((await WriteForAsync(TimeSpan.FromSeconds(5), Small)).Operations, 4900, 5150);
                Assert.InRange((await WriteForAsync(TimeSpan.FromSeconds(10), Small)).Operations, 980, 1070);
                await Task.Delay(TimeSpan.FromSeconds(46), _loop.TimeProvider); // 4500 at 100 a second
            }
        });

    [Fact]
    public void ReadsDoNotWaitForWrites() =>
        Run(async () =>
        {
            Limit(LimitKind.WriteOperations, new RateLimit(1));
            await WriteAsync(0, Small);
            Task<ResultCode> write = WriteAsync(0, Small);
            for (int i = 0; i < 100; i++)
            {
                Assert.Equal(ResultCode.Ok, await _volume.ReadAsync(0, Small, new VolumeRead()));
            }

            Assert.Equal(ResultCode.Ok, await _volume.FlushAsync());
            Assert.False(write.IsCompleted);
            Assert.True(_volume.IsHoldingBack);
            Assert.Equal(ResultCode.Ok, await write);
            Assert.InRange(_loop.Now, TimeSpan.FromSeconds(0.9), TimeSpan.FromSeconds(1.1));
        });

    [Fact]
    public void LongRequestsCountAsSeveralIfAskedFor() =>
        Run(async () =>
        {
            Limit(LimitKind.Operations, new RateLimit(64));
            _below.Info = _below.Info with { Limits = _below.Info.Limits.WithOperationBytes(16 << 10) };
            Assert.InRange((await WriteForAsync(TimeSpan.FromSeconds(20), Large)).Operations, 19, 21);
        });

    [Fact]
    public void NewLimitsHoldForWhatWaits() =>
        Run(async () =>
        {
            Limit(LimitKind.Operations, new RateLimit(1));
            Task<ResultCode>[] writes = [.. Enumerable.Range(0, 50).Select(i => WriteAsync(i * Small, Small))];
            await Task.Delay(TimeSpan.FromMilliseconds(100), _loop.TimeProvider);
            Assert.Equal(1, writes.Count(write => write.IsCompleted));
            _below.Info = _below.Info with { Limits = VolumeLimits.None };
            _volume.LookAgain();
            await Task.WhenAll(writes);
            Assert.InRange(_loop.Now, TimeSpan.Zero, TimeSpan.FromMilliseconds(101));
            Assert.Equal(Enumerable.Range(0, 50).Select(i => (long)i * Small), _below.Written);
        });

    [Fact]
    public void WhatNobodyWaitsForIsNotDone() =>
        Run(async () =>
        {
            Limit(LimitKind.Operations, new RateLimit(1));
            Task<ResultCode>[] writes = [.. Enumerable.Range(0, 5).Select(i => WriteAsync(i * Small, Small))];
            _volume.GiveUpWaiting();
            Assert.Equal(4, (await Task.WhenAll(writes)).Count(result => result == ResultCode.IoError));
            Assert.Single(_below.Written);
            Assert.False(_volume.IsHoldingBack);
            Assert.Equal(0, _pool.Outstanding);
        });

    [Fact]
    public void LimitsAreStoredWhole()
    {
        VolumeLimits limits = VolumeLimits
            .None.With(LimitKind.ReadBytes, new RateLimit(100 << 20, 1 << 30, TimeSpan.FromMinutes(1)))
            .With(LimitKind.Operations, new RateLimit(5000))
            .WithOperationBytes(16 << 10);
        VolumeLimits read = VolumeLimits.Decode(VolumeName.Parse("disk"), limits.Packed);
        Assert.All(Enum.GetValues<LimitKind>(), kind => Assert.Equal(limits[kind], read[kind]));
        Assert.Equal(16 << 10, read.OperationBytes);
        Assert.Empty(VolumeLimits.None.With(LimitKind.Bytes, default).Packed);
        Assert.Throws<VolumeException>(() =>
            limits.With(LimitKind.Bytes, new RateLimit(100, 50, TimeSpan.FromSeconds(1)))
        );
        for (int length = 1; length < limits.Packed.Length; length++)
        {
            Assert.Throws<MalformedDataException>(() =>
                VolumeLimits.Decode(VolumeName.Parse("disk"), limits.Packed[..length])
            );
        }
    }

    [Fact]
    public void VolumesOfAGroupShareItsLimitsAndNoneStarves() =>
        Run(async () =>
        {
            var group = new GroupLimits();
            VolumeLimits limits = VolumeLimits.None.With(LimitKind.Operations, new RateLimit(1000));
            var counts = new int[3];
            TimeSpan end = TimeSpan.FromSeconds(20);
            await Task.WhenAll(Enumerable.Range(0, 3).Select(GuestAsync));
            Assert.InRange(counts.Sum(), 19_600, 20_400);
            Assert.All(counts, count => Assert.InRange(count, 3000, 12_000));

            async Task GuestAsync(int guest)
            {
                var below = new InstantVolume();
                below.Info = below.Info with { GroupLimits = limits };
                var volume = new LimitedVolume(below, _loop.TimeProvider, _load, group);
                await Task.WhenAll(Enumerable.Range(0, 8 << guest).Select(_ => WorkAsync(volume, guest)));
            }

            async Task WorkAsync(LimitedVolume volume, int guest)
            {
                while (_loop.Now < end)
                {
                    Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, Small, new VolumeRead()));
                    counts[guest]++;
                }
            }
        });

    private void Limit(LimitKind kind, RateLimit limit) =>
        _below.Info = _below.Info with { Limits = VolumeLimits.None.With(kind, limit) };

    // 32 at a time, as a busy guest does.
    private async Task<(long Operations, long Bytes)> WriteForAsync(TimeSpan time, int length)
    {
        TimeSpan end = _loop.Now + time;
        long operations = 0;
        Task[] workers = [.. Enumerable.Range(0, 32).Select(_ => WorkAsync())];
        await Task.Delay(time, _loop.TimeProvider);
        (long, long) done = (operations, operations * length);
        await Task.WhenAll(workers);
        return done;

        async Task WorkAsync()
        {
            while (_loop.Now < end)
            {
                Assert.Equal(ResultCode.Ok, await WriteAsync(0, length));
                operations++;
            }
        }
    }

    private async Task<ResultCode> WriteAsync(long offset, int length)
    {
        PageBuffer buffer = _pool.Rent(length);
        ValueTask<ResultCode> write = _volume.WriteAsync(offset, buffer.Slice(0, length));
        buffer.Release(); // the volume holds it for as long as it needs it
        return await write;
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

    private sealed class InstantVolume : IVolume
    {
        public List<long> Written { get; } = [];

        public VolumeInfo Info { get; set; } =
            new(VolumeName.Parse("disk"), "0123456789abcdef", 1, 1 << 30, VolumeInfo.DefaultObjectOrder, 0, false);

        public long Size => Info.Size;

        public bool IsReadOnly => false;

        public ValueTask<ResultCode> ReadAsync(
            long offset,
            int length,
            VolumeRead into,
            CancellationToken cancellation
        ) => new(ResultCode.Ok);

        public ValueTask<ResultCode> WriteAsync(long offset, BufferSegment data, CancellationToken cancellation)
        {
            Written.Add(offset);
            return new(data.Span.Length > 0 ? ResultCode.Ok : ResultCode.Invalid);
        }

        public ValueTask<ResultCode> ZeroAsync(
            long offset,
            long length,
            bool keepAllocated,
            CancellationToken cancellation
        ) => new(ResultCode.Ok);

        public ValueTask<ResultCode> DiscardAsync(long offset, long length, CancellationToken cancellation) =>
            new(ResultCode.Ok);

        public ValueTask<ResultCode> ListExtentsAsync(
            long offset,
            long length,
            List<VolumeExtent> extents,
            int most,
            CancellationToken cancellation
        ) => new(ResultCode.Ok);

        public long MemoryForExtents(long length) => 0;

        public ValueTask<ResultCode> FlushAsync() => new(ResultCode.Ok);
    }
}
