using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Settings take units, and the map holds what daemons of release 1.4 can read.</summary>
public sealed class TypedSettingTests
{
    private readonly CoreHarness _core = new(osds: 3, hosts: 3);

    [Theory]
    [InlineData("mon_osd_down_out_interval", "600", "600")]
    [InlineData("mon_osd_down_out_interval", "1h30m", "5400")]
    [InlineData("mon_clock_drift_allowed", "50ms", "0.05")]
    [InlineData("osd_memory_target", "2GiB", "2GiB")]
    [InlineData("osd_memory_target", "1.5G", "1610612736")]
    public void AValueWithAUnitIsStoredInTheReleasedForm(string key, string typed, string stored)
    {
        Assert.Equal(RefusalReason.None, Set(key, typed).Reason);
        Assert.Equal(stored, _core.Map.Configuration[$"global/{key}"]);
    }

    [Theory]
    [InlineData("osd_deep_scrub_interval", "7", "7 s")]
    [InlineData("mon_pool_trash_time", "6m", "360 s (6 minutes)")]
    [InlineData("mon_pool_trash_time", "172800", "172800 s (2 days)")]
    [InlineData("osd_read_cache_limit", "100", "100 bytes")]
    [InlineData("osd_max_backfills", "3", "3")]
    public void TheAnswerNamesTheUnit(string key, string typed, string understood) =>
        Assert.Equal(understood, Cluster.KnownSettings.Understood(key, typed));

    [Theory]
    [InlineData("mon_osd_down_out_interval", "6M", "two ways")]
    [InlineData("mon_osd_down_out_interval", "2y", "from 0 to 31536000")]
    [InlineData("mon_pool_trash_time", "7", "7d for days")]
    [InlineData("osd_max_backfills", "1.000", "two ways")]
    [InlineData("osd_scrub_begin_hour", "22.30", "no whole number")]
    public void ADoubtfulValueIsRefused(string key, string typed, string words)
    {
        Assert.Contains(
            words,
            Assert.Throws<RefusedException>(() => Set(key, typed)).Message,
            StringComparison.Ordinal
        );
        Assert.DoesNotContain($"global/{key}", _core.Map.Configuration.Keys);
    }

    [Theory]
    [InlineData(Cluster.FormatLevel.AutoMemory - 1, RefusalReason.NotAllowedNow, null)]
    [InlineData(Cluster.FormatLevel.AutoMemory, RefusalReason.None, "auto")]
    public void TheMapNamesAnAutomaticMemoryTargetOnlyAfterTheUpgrade(byte level, RefusalReason reason, string? stored)
    {
        var core = new CoreHarness(osds: 1, level: level);
        var request = new ConfigSetRequest { Key = "osd_memory_target", Value = "auto" };
        Assert.Equal(reason, core.Admin("ConfigSet", request).Refusal.Reason);
        Assert.Equal(stored, core.Map.Configuration.GetValueOrDefault("global/osd_memory_target"));
    }

    private Refusal Set(string key, string value) =>
        _core.Admin("ConfigSet", new ConfigSetRequest { Key = key, Value = value }).Refusal;
}
