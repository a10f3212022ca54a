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
    public void AFailingDiskExplainsTheDamageInItsPgs(bool isSetAside)
    {
        Damage(onSpoiler: true);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, SickCause.FailingDisk, "reads fail", "")];
        if (isSetAside)
        {
            Kill(s_spoiler.Value);
        }

        Diagnosis health = Look();

        Assert.StartsWith(
            "the disk of osd.5 on host1 fails again and again",
            health.Headline,
            StringComparison.Ordinal
        );
        AssertIsAnErrorWithTheDamage(Assert.Single(health.Causes));
    }

    [Fact]
    public void LostWritesExplainTheDamageThatTheirComparisonFinds()
    {
        Damage(onSpoiler: true);
        Look();
        OsdStatistics report = _core.Leader.Statistics.Of(s_spoiler)!;
        _core.Leader.HandleStatistics(report with { Durability = new(7, DiskLoss.JournalCut) }, _core.Now);

        Diagnosis health = Diagnose();

        Assert.Equal("1 osd lost confirmed writes: osd.5", health.Headline);
        AssertIsAnErrorWithTheDamage(Assert.Single(health.Causes));
    }

    [Theory]
    [InlineData(SickCause.FailingDisk, false)]
    [InlineData(SickCause.SlowDisk, true)]
    public void DamageThatNoSpoilingDiskSharesIsACauseOfItsOwn(SickCause sickness, bool onSpoiler)
    {
        Damage(onSpoiler);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, sickness, "", "")];

        Diagnosis health = Look();

        Assert.Equal(["PG_DAMAGED", "disk/osd.5"], health.Causes.Select(cause => cause.Id));
        Assert.Equal(HealthLevel.Warn, health.Causes[1].Level);
    }

    [Fact]
    public void AFailingDiskDoesNotHideTheDamageInOtherPgs()
    {
        Damage(onSpoiler: true);
        Damage(onSpoiler: false);
        _core.Leader.Statistics.Sick.All = [new SickOsd(s_spoiler, SickCause.FailingDisk, "", "")];

        Diagnosis health = Look();

        Assert.Equal(["disk/osd.5", "PG_DAMAGED"], health.Causes.Select(cause => cause.Id));
        Assert.All(health.Causes, AssertIsAnErrorWithTheDamage);
    }

    private static void AssertIsAnErrorWithTheDamage(Cause cause)
    {
        Assert.Equal(HealthLevel.Error, cause.Level);
        Assert.Contains(cause.Checks, check => check.Is(HealthCodes.PgDamaged));
        Assert.Contains(cause.Checks, check => check.Is(HealthCodes.OsdScrubErrors));
    }

    // One more PG of the pool vms reports a scrub error.
    private void Damage(bool onSpoiler)
    {
        PoolInfo pool = _core.Map.Pools.Single(one => one.Name == "vms");
        PgId damaged = Enumerable
            .Range(0, pool.PgCount)
            .Select(seed => new PgId(pool.Id, (uint)seed))
            .First(id => _core.Map.AssignedTo(id).Contains(s_spoiler) == onSpoiler);
        Func<PgStatistics, PgStatistics> before = _edit;
        _edit = group => group.Group == damaged ? group with { ScrubErrors = 1 } : before(group);
    }
}
