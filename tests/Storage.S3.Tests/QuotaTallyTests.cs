using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Gateways share the room of a quota through claims. Time is virtual here.</summary>
public sealed class QuotaTallyTests
{
    private static readonly S3Quota s_quota = new(10_000, null);

    private readonly MemoryObjectClient _cluster = new("s3.index");
    private QuotaAmount _stored;

    [Theory]
    [InlineData(1)]
    [InlineData(100_000)]
    public void GatewaysTogetherFillAQuotaAndNeverExceedIt(int reads)
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            var order = new Interleaving(seed, new MemoryObjectClient("s3.index"));
            QuotaTally[] gateways = [TallyOf(order), TallyOf(order), TallyOf(order)];
            _stored = default;
            order.Run(() => Task.WhenAll(Enumerable.Range(0, 6).Select(writer => WriteAsync(gateways[writer % 3]))));
            Assert.Equal(10_000, _stored.Bytes);

            async Task WriteAsync(QuotaTally gateway)
            {
                var need = new QuotaAmount(1, 100);
                while (await gateway.TryReserveAsync(need, s_quota, ReadAsync, default))
                {
                    await PauseAsync();
                    _stored += need;
                    await PauseAsync();
                    gateway.Release(need);
                }
            }

            async Task<UsageReading> ReadAsync()
            {
                QuotaAmount stored = _stored;
                await PauseAsync();
                return new UsageReading(stored, reads);
            }

            Task PauseAsync() => Task.Delay(TimeSpan.FromMilliseconds(random.Next(1, 20)), order.Time);
        }
    }

    [Fact]
    public void ALongWriteKeepsItsClaimAndThatOfADeadGatewayRunsOut()
    {
        var order = new Interleaving(0, _cluster);
        var mortal = new WatchedClient(order.Client);
        var writer = new QuotaTally(
            new QuotaLedger(IndexSteps.IndexOf(mortal), "tester", "user", order.Time),
            order.Time
        );
        QuotaTally other = TallyOf(order);
        var most = new QuotaAmount(1, 9000);
        order.Run(async () =>
        {
            Assert.True(await writer.TryReserveAsync(most, s_quota, ReadNowAsync, default));
            await Task.Delay(QuotaLedger.ClaimLife * 3, order.Time);
            S3Exception busy = await Assert.ThrowsAsync<S3Exception>(async () =>
                await other.TryReserveAsync(most, s_quota, ReadNowAsync, default)
            );
            Assert.Equal(503, busy.Error.Status);

            mortal.Before = (_, _) => throw new ObjectDisposedException("the gateway");
            writer.Release(most);
            await Task.Delay(QuotaLedger.ClaimLife, order.Time);
            Assert.True(await other.TryReserveAsync(most, s_quota, ReadNowAsync, default));
            other.Release(most);
        });
    }

    [Fact]
    public void AWriteFarFromTheLimitDoesNotWaitForALongReadingUnlessTheLastOneFailed()
    {
        var order = new Interleaving(0, _cluster);
        QuotaTally tally = TallyOf(order);
        Func<UsageReading> result = () => new UsageReading(new QuotaAmount(100, 100), 1_000_000);
        order.Run(async () =>
        {
            Assert.True(await WriteAsync());
            await Task.Delay(TimeSpan.FromSeconds(200), order.Time);

            result = () => throw new IOException("no answer");
            long began = order.Time.GetTimestamp();
            Assert.True(await WriteAsync());
            Assert.InRange(order.Time.GetElapsedTime(began).TotalSeconds, 0, 1);

            await Task.Delay(TimeSpan.FromSeconds(11), order.Time);
            await Assert.ThrowsAsync<IOException>(WriteAsync);
            result = () => new UsageReading(new QuotaAmount(100, 10_000), 1_000_000);
            Assert.False(await WriteAsync());
        });

        async Task<bool> WriteAsync()
        {
            var need = new QuotaAmount(1, 10);
            bool fits = await tally.TryReserveAsync(need, s_quota, ReadAsync, default);
            tally.Release(fits ? need : default);
            return fits;
        }

        async Task<UsageReading> ReadAsync()
        {
            await Task.Delay(TimeSpan.FromSeconds(10), order.Time);
            return result();
        }
    }

    private static QuotaTally TallyOf(Interleaving order) =>
        new(new QuotaLedger(order.Index, "tester", "user", order.Time), order.Time);

    private Task<UsageReading> ReadNowAsync() => Task.FromResult(new UsageReading(_stored, 1));
}
