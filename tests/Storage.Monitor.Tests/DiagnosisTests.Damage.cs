using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Sickness;
using Storage.Monitor.Status;
using Xunit;

namespace Storage.Monitor.Tests;

// Inconsistent PGs, and the disks that are known to spoil data.
public sealed partial class DiagnosisTests
{
    private static readonly OsdId s_spoiler = new(5);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AFailingDiskIsNamedBeforeTheDamageInItsPgs(bool isSetAside)
    {
        Damage(onSpoiler: true);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, SickCause.FailingDisk, "reads fail", "")];
        if (isSetAside)
        {
            Kill(s_spoiler.Value);
        }

        Diagnosis health = Look();

        Assert.StartsWith(
            "the disk of osd.5 on host1 fails again and again; PGs with a copy there are inconsistent",
            health.Headline,
            StringComparison.Ordinal
        );
        AssertDamageFollowsWithItsOwnAdvice(health);
    }

    [Fact]
    public void LostWritesAreNamedBeforeTheDamageThatTheirComparisonFinds()
    {
        Damage(onSpoiler: true);
        Look();
        OsdStatistics report = _core.Leader.Statistics.Of(s_spoiler)!;
        _core.Leader.HandleStatistics(report with { Durability = new(7, DiskLoss.JournalCut) }, _core.Now);

        Diagnosis health = Diagnose();

        Assert.Equal("1 osd lost confirmed writes: osd.5; PGs with a copy there are inconsistent", health.Headline);
        AssertDamageFollowsWithItsOwnAdvice(health);
    }

    [Theory]
    [InlineData(SickCause.FailingDisk, false)]
    [InlineData(SickCause.SlowDisk, true)]
    public void DamageThatNoSpoilingDiskSharesComesFirst(SickCause sickness, bool onSpoiler)
    {
        Damage(onSpoiler);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, sickness, "", "")];

        Diagnosis health = Look();

        Assert.Equal(["PG_DAMAGED", "disk/osd.5"], health.Causes.Select(cause => cause.Id));
        Assert.Equal(HealthLevel.Warn, health.Causes[1].Level);
    }

    [Theory]
    [InlineData("disk/osd.5", "Possible data damage: 1 pg inconsistent", HealthLevel.Error)]
    [InlineData("PG_DAMAGED", "the disk of osd.5 on host1 fails again and again", HealthLevel.Warn)]
    public void TheMuteOfADiskOrOfTheDamageLeavesTheOther(string muted, string headline, HealthLevel level)
    {
        Damage(onSpoiler: true);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, SickCause.FailingDisk, "", "")];
        MuteCause(muted);

        Diagnosis health = Look();

        Assert.Equal((headline, level), (health.Headline, HealthReport.Worst(health.Checks)));
    }

    private static void AssertDamageFollowsWithItsOwnAdvice(Diagnosis health)
    {
        Assert.Equal([HealthLevel.Warn, HealthLevel.Error], health.Causes.Select(cause => cause.Level));
        Assert.Equal(["PG_DAMAGED", "OSD_SCRUB_ERRORS"], health.Causes[1].Checks.Select(check => check.Code));
        Assert.Contains("'storage pg repair PG'", health.Causes[1].NextStep, StringComparison.Ordinal);
    }

    // A PG of the pool vms reports a scrub error.
    private void Damage(bool onSpoiler)
    {
        PoolInfo pool = _core.Map.Pools.Single(one => one.Name == "vms");
        PgId damaged = Enumerable
            .Range(0, pool.PgCount)
            .Select(seed => new PgId(pool.Id, (uint)seed))
            .First(id => _core.Map.AssignedTo(id).Contains(s_spoiler) == onSpoiler);
        _edit = group => group.Group == damaged ? group with { ScrubErrors = 1 } : group;
    }
}
