using Xunit;

namespace Storage.Source.Tests;

/// <summary>What the packages have to bring along. <c>tests/soak hosts</c> installs them.</summary>
public sealed class PackagingTests
{
    [Fact]
    public void EachPackageHasOrRecommendsCertificateAuthorities()
    {
        Assert.Matches(
            @"(?m)^(Depends|Recommends): .*\bca-certificates\b",
            Repository.Read("packaging/debian/control")
        );
        Assert.Matches(@"(?s)>""\$root(/etc/ssl/\S+)"".*SSL_CERT_FILE=\1", Repository.Read("packaging/build"));
    }

    [Fact]
    public void UdevKnowsEachPartitionTypeOfAnOsd()
    {
        string rules = Repository.Read("packaging/udev/90-storage.rules");
        string glob = rules.Split("ENV{ID_PART_ENTRY_TYPE}==\"")[1].Split('"')[0];
        string[] types = Repository.Read("src/Storage.Hosting/Machine/Disks/Partition.cs").Split("new(\"")[1..];
        Assert.Equal(3, types.Length);
        Assert.All(types, type => Assert.Matches($"^{glob}\"", type));
    }

    [Theory]
    [InlineData("storage-disk@.service")]
    [InlineData("storage-smart.service")]
    public void AUnitThatReadsAllDisksDoesNotWaitForItsReaders(string unit) =>
        Assert.Matches("(?m)^KillMode=process$", Repository.Read("packaging/systemd/" + unit));

    [Fact]
    public void TheChartAndTheManifestsNameThisRelease()
    {
        string version = Repository.Read("Directory.Build.props").Split("<Version>")[1].Split('<')[0];
        Assert.Contains($"\nversion: {version}\nappVersion: {version}\n", Repository.Read("packaging/helm/Chart.yaml"));
        Assert.Contains($"image: \"storage:{version}\"", Repository.Read("packaging/kubernetes/driver.yaml"));
    }

    [Fact]
    public void OnlyTheControllerHasRightsAndItReadsOnlyNamedSecrets()
    {
        string manifests = Repository.Read("packaging/kubernetes/driver.yaml");
        string[] nodes = [.. manifests.Split("\n---\n").Where(one => one.Contains("kind: DaemonSet"))];
        Assert.Equal(2, nodes.Length);
        Assert.All(nodes, pod => Assert.Contains("automountServiceAccountToken: false", pod));
        Assert.DoesNotMatch(@"\bsecrets\b(?!\]\s+resourceNames)", manifests);
        Assert.DoesNotContain("*", manifests);
    }

    [Fact]
    public void TheMapperSeesItsHostAndHasTimeForAShutdown()
    {
        string[] manifests = Repository.Read("packaging/kubernetes/driver.yaml").Split("\n---\n");
        string mapper = Assert.Single(manifests, one => one.Contains("hostPID: true"));
        Assert.Contains("args: [mapper, run]", mapper);
        Assert.Contains("terminationGracePeriodSeconds: 90", mapper);
        Assert.Matches(@"(?m)^ +nsenter\b", Repository.Read("packaging/fill-image"));
    }

    // Units stop in the reverse order of their start, and systemctl waits only for the unit that it was given.
    [Fact]
    public void DaemonsEndBeforeTheirTargetCountsAsStopped() =>
        Assert.Matches(@"(?m)^After=storage\.target$", Repository.Read("packaging/systemd/daemon.conf"));
}
