using System.Text.RegularExpressions;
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

    [Theory]
    [InlineData("daemon.conf")]
    [InlineData("storage-hypervisor.service")]
    [InlineData("storage-maps.service")]
    public void LibvirtComesAfterWhatServesDisksButIsNotStoppedWithIt(string unit)
    {
        string text = Repository.Read("packaging/systemd/" + unit);
        Assert.Contains("\nBefore=libvirtd.service virtqemud.service libvirt-guests.service\n", text);
        Assert.DoesNotMatch(@"(?m)^(?!Before=|#).*virt", text);
    }

    // A program without the label would stay in systemd's domain, which may not connect to other daemons.
    [Fact]
    public void SelinuxKnowsEachProgramThatAUnitStarts()
    {
        string[] labeled =
        [
            .. Regex
                .Matches(
                    Repository.Read("packaging/selinux/storage_cluster.cil"),
                    @"filecon ""(.*)"" file storage_cluster_program"
                )
                .Select(match => match.Groups[1].Value),
        ];
        string[] programs =
        [
            .. from unit in Repository.Files(".service")
            from Match start in Regex.Matches(Repository.Read(unit), @"(?m)^Exec\w+=-?(/\S*storage\S*)")
            from folder in (string[])["/package/", "/builds/1.6.0.AbCd/"]
            select start.Groups[1].Value.Replace("/current/", folder),
        ];
        Assert.NotEmpty(programs);
        Assert.All(programs, program => Assert.Contains(labeled, pattern => Regex.IsMatch(program, $"^{pattern}$")));
    }

    [Fact]
    public void TheManualHasThePackagesRulesForAppArmor() =>
        Assert.Contains(
            $"```text\n{Regex.Replace(Repository.Read("packaging/apparmor/libvirt-qemu"), "(?m)^#.*\n", "")}```",
            Repository.Read("docs/operate/security.md")
        );

    // Units stop in the reverse order of their start, and systemctl waits only for the unit that it was given.
    [Fact]
    public void DaemonsEndBeforeTheirTargetCountsAsStopped() =>
        Assert.Matches(@"(?m)^After=storage\.target$", Repository.Read("packaging/systemd/daemon.conf"));
}
