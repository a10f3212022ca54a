using System.Security.Cryptography;
using System.Text.RegularExpressions;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Kubernetes;
using Storage.Security;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>What <c>csi setup</c> prints, and how a pod takes its identity from that. <c>tests/soak kubernetes</c>
/// applies it to a real Kubernetes.</summary>
public sealed class DriverSetupTests : IDisposable
{
    private static readonly ClusterFile s_cluster = new()
    {
        Fsid = Guid.NewGuid(),
        Monitors = [new MonitorEntry(1, "a", "10.0.0.11:10800", "10.0.0.11:10810")],
    };

    private readonly Authority _authority = Authority.Create(s_cluster.Fsid);
    private readonly ECDsa _key = Authority.NewKey();
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-csi-").FullName;

    private string Copy => Path.Combine(_folder, "copy");

    public static TheoryData<string, string> BadNames =>
        new()
        {
            { "--image", "a\"\nkind: Pod" },
            { "--image", "" },
            { "--pool", "a b" },
            { "--namespace", "a\n- --role=node" },
            { "--kube-namespace", "Disks" },
            { "--kubelet-dir", "var/lib/kubelet" },
            { "--kubelet-dir", "/a}" },
            { "--kubelet-dir", "/" + new string('a', 61) },
        };

    [Fact]
    public void APodGetsTheIdentityAndTheMonitorsFromThePrintedSecret()
    {
        DriverSecret secret = SecretOf(_key, days: -90);
        string printed = DriverManifests.Write(new DriverInstallation(), secret);
        Assert.Equal(["Namespace", "Secret"], ValuesOf(printed, @"(?m)^kind: (\w+)"));
        foreach (Match file in Regex.Matches(printed, @"(?m)^  ([\w-]+\.(?:pem|json)): (\S+)$"))
        {
            File.WriteAllBytes(
                Path.Combine(_folder, file.Groups[1].Value),
                Convert.FromBase64String(file.Groups[2].Value)
            );
        }

        DriverSecret.Read(_folder).CopyTo(Copy);
        Assert.Equal(secret.Identity!.Own, new IdentityFolder(Copy).Current!.Own);
        Assert.Equal(s_cluster.Monitors, ClusterFile.TryRead(Copy)!.Monitors);
    }

    [Fact]
    public void ARenewedCertificateStaysUntilTheSecretHasAnotherKey()
    {
        DriverSecret old = SecretOf(_key, days: -90);
        DriverSecret renewed = SecretOf(_key, days: 7);
        renewed.CopyTo(Copy);
        old.CopyTo(Copy);
        Assert.Equal(renewed.Identity!.Own, new IdentityFolder(Copy).Current!.Own);
        Assert.Equal(old.Revision, renewed.Revision);

        using ECDsa next = Authority.NewKey();
        DriverSecret rotated = SecretOf(next, days: -1);
        rotated.CopyTo(Copy);
        Assert.Equal(rotated.Identity!.Own, new IdentityFolder(Copy).Current!.Own);
        Assert.NotEqual(old.Revision, rotated.Revision);
    }

    [Fact]
    public void TheFolderOfAnotherClusterIsLeftAlone()
    {
        SecretOf(_key, days: 7).CopyTo(Copy);
        var other = new DriverSecret(s_cluster with { Fsid = Guid.NewGuid() }, null);
        Assert.Throws<OperatorException>(() => other.CopyTo(Copy));
        Assert.Equal(s_cluster.Fsid, ClusterFile.TryRead(Copy)!.Fsid);
    }

    [Fact]
    public void EveryDefaultIsReplacedAndNoValueIsTakenForOne()
    {
        var secret = new DriverSecret(s_cluster, null);
        var wanted = new DriverInstallation
        {
            Image = "example.org/var/lib/kubelet:2",
            Pool = "fast",
            Namespace = "shop",
            KubeNamespace = "disks",
            KubeletFolder = "/srv/k",
            HasSnapshotClasses = true,
        };
        string printed = DriverManifests.Write(wanted, secret);
        Assert.Equal([wanted.Image], ValuesOf(printed, @"image: ""(?!registry\.k8s\.io/)(.*)"""));
        Assert.Equal(["\"disks\""], ValuesOf(printed, @"\bnamespace: (.*)"));
        Assert.Equal(["fast"], ValuesOf(printed, @"--pool=(.*)\n +- --namespace=shop\n"));
        Assert.Equal([secret.Revision], ValuesOf(printed, @"secret-revision: ""(.*)"""));
        Assert.DoesNotContain(" /var/lib/kubelet", printed);
        Assert.Contains("--kubelet-registration-path=/srv/k/plugins/", printed);
        Assert.Contains("kind: VolumeSnapshotClass", printed);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void NothingNeedsTheGroupCrdsUnlessGroupsAreAskedFor(bool classes, bool groups)
    {
        var wanted = new DriverInstallation
        {
            Image = "storage:2",
            KubeNamespace = "disks",
            HasSnapshotClasses = classes,
            HasGroupSnapshots = groups,
        };
        string printed = DriverManifests.Write(wanted, new(s_cluster, null));
        Assert.Equal([groups ? "true" : "false"], ValuesOf(printed, "CSIVolumeGroupSnapshot=(.*)"));
        Assert.Equal(groups, printed.Contains("groupsnapshot.storage", StringComparison.Ordinal));
        Assert.Equal(groups && classes, printed.Contains("kind: VolumeGroupSnapshotClass", StringComparison.Ordinal));
        Assert.Equal(["\"disks\""], ValuesOf(printed, @"\bnamespace: (.*)"));
    }

    [Theory]
    [MemberData(nameof(BadNames))]
    public void ANameThatCouldChangeTheYamlIsRefused(string option, string value)
    {
        DriverInstallation wanted = option switch
        {
            "--image" => new() { Image = value },
            "--pool" => new() { Pool = value },
            "--namespace" => new() { Namespace = value },
            "--kube-namespace" => new() { KubeNamespace = value },
            _ => new() { KubeletFolder = value },
        };
        Assert.Contains(
            option,
            Assert.Throws<OperatorException>(() => DriverManifests.Write(wanted, new(s_cluster, null))).Message
        );
    }

    public void Dispose()
    {
        _key.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    private static string[] ValuesOf(string text, string pattern) =>
        [.. Regex.Matches(text, pattern).Select(match => match.Groups[1].Value).Distinct()];

    private DriverSecret SecretOf(ECDsa key, int days)
    {
        byte[] publicKey = key.ExportSubjectPublicKeyInfo();
        var entity = new Entity("kubernetes", Capabilities.Parse("volumes rw"), [Entity.FingerprintOf(publicKey)])
        {
            Expires = DateTimeOffset.UtcNow.AddDays(days).ToUnixTimeMilliseconds(),
        };
        string pem = Credentials.ToPem(_authority.Issue(entity, publicKey, Epoch.None), key);
        return new DriverSecret(s_cluster, new Credentials(pem, new Trust(_authority.Certificate)));
    }
}
