using Storage.Dashboard.Tenants;
using Xunit;

namespace Storage.Services.Tests;

public sealed class TenantLimitTests
{
    private readonly SteppedTime _time = new();

    [Fact]
    public void BusyTenantsLeaveSlotsForOthers()
    {
        var limit = new TenantLimit("changes", each: 2, all: 6, perMinute: 100, _time);
        IDisposable first = limit.Enter("a");
        limit.Enter("a");
        Assert.Throws<TenantLimitException>(() => limit.Enter("a"));
        limit.Enter("b");
        Assert.Throws<TenantLimitException>(() => limit.Enter("b"));
        limit.Enter("c");
        limit.Enter("d");
        limit.Enter("e");
        Assert.Throws<TenantLimitException>(() => limit.Enter("f"));
        first.Dispose();
        limit.Enter("f");
    }

    [Fact]
    public void OnlyTheHastyTenantWaitsForTheNextMinute()
    {
        var limit = new TenantLimit("changes", each: 2, all: 6, perMinute: 1, _time);
        limit.Enter("a").Dispose();
        Assert.Throws<TenantLimitException>(() => limit.Enter("a"));
        limit.Enter("b");
        _time.Seconds = 60;
        limit.Enter("a");
    }

    private sealed class SteppedTime : TimeProvider
    {
        public long Seconds { get; set; }

        public override long GetTimestamp() => Seconds * TimestampFrequency;
    }
}
