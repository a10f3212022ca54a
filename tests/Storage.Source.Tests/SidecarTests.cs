using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>Holds the chart against what each sidecar takes and needs at the very tag that the chart names. A sidecar
/// ends at a flag that it does not know. It looks healthy and does nothing while it cannot list a resource that it
/// watches. When you change a tag, read <c>cmd</c> and <c>deploy</c> of its repository at that tag, and renew its row.
/// </summary>
public sealed class SidecarTests
{
    private const string Common = "csi-address leader-election timeout retry-interval-max kube-api-qps kube-api-burst";
    private const string Leases = "leases:get,create,update";
    private const string Watch = "get,list,watch";

    private static readonly string s_manifests = Repository.Read("packaging/kubernetes/driver.yaml");

    private static readonly Dictionary<string, (string Flags, string Rights)> s_sidecars = new()
    {
        ["csi-provisioner:v6.3.0"] = (
            $"{Common} worker-threads extra-create-metadata default-fstype enable-capacity capacity-ownerref-level "
                + "snapshot-orphan-sweep-interval",
            $"{Leases} persistentvolumes:{Watch},create,patch,delete persistentvolumeclaims:{Watch},update "
                + $"storageclasses:{Watch} volumeattachments:{Watch} csinodes:{Watch} events:create,patch "
                + $"volumesnapshots:{Watch},update volumesnapshotcontents:get,list"
        ),
        ["csi-attacher:v4.12.0"] = (
            $"{Common} worker-threads",
            $"{Leases} persistentvolumes:{Watch},patch csinodes:{Watch} volumeattachments:{Watch},patch "
                + "volumeattachments/status:patch"
        ),
        ["csi-resizer:v2.2.0"] = (
            $"{Common} handle-volume-inuse-error",
            $"{Leases} persistentvolumes:{Watch},patch persistentvolumeclaims:{Watch} "
                + $"persistentvolumeclaims/status:patch volumeattributesclasses:{Watch} events:create,patch"
        ),
        ["csi-snapshotter:v8.6.0"] = (
            $"{Common} extra-create-metadata feature-gates",
            $"{Leases} volumesnapshotclasses:{Watch} volumesnapshotcontents:{Watch},update,patch "
                + "volumesnapshotcontents/status:update,patch events:create,patch"
        ),
        ["csi-snapshot-metadata:v1.1.0"] = ("csi-address port tls-cert tls-key", ""),
        ["csi-node-driver-registrar:v2.17.0"] = ("csi-address kubelet-registration-path http-endpoint timeout", ""),
    };

    [Fact]
    public void EachTagOfTheChartHasItsRow() =>
        Assert.Equal(
            s_sidecars.Keys.Order(),
            All(Repository.Read("packaging/helm/values.yaml"), @"sig-storage/(\S+)").Order()
        );

    [Fact]
    public void EachSidecarKnowsItsFlagsAndHasItsRights()
    {
        MatchCollection containers = Regex.Matches(s_manifests, @"(?s)sig-storage/([^""]+)"".*?args:((?:\s+- --\S+)+)");
        Assert.Equal(5, containers.Count);
        foreach (Match container in containers)
        {
            (string flags, string rights) = s_sidecars[container.Groups[1].Value];
            Assert.Empty(All(container.Groups[2].Value, @"--([\w-]+)").Except(flags.Split(' ')));
            Assert.Empty(Missing(rights, s_manifests));
        }

        // Otherwise the resizer waits for a list of all pods.
        Assert.Contains("--handle-volume-inuse-error=false", s_manifests);
    }

    [Fact]
    public void TheFlagsOfTheChartsOptionsAreKnownToo()
    {
        string template = Repository.Read("packaging/helm/templates/controller.yaml");
        string sidecars = template[template.IndexOf("{{- $own :=", StringComparison.Ordinal)..];
        Assert.Empty(All(sidecars, @"--([\w-]+)").Except(s_sidecars.Values.SelectMany(row => row.Flags.Split(' '))));
    }

    [Fact]
    public void TheSnapshotterWatchesGroupsOnlyWhereTheyAreAskedFor()
    {
        Assert.Equal(["CSIVolumeGroupSnapshot=false"], All(s_manifests, @"--feature-gates=(\S+)"));
        Assert.Matches(@"(?m)^  groups: false$", Repository.Read("packaging/helm/values.yaml"));
        Assert.DoesNotContain("groupsnapshot", Repository.Read("packaging/kubernetes/snapshot-classes.yaml"));
        Assert.Empty(
            Missing(
                $"volumegroupsnapshotclasses:{Watch} volumegroupsnapshotcontents:{Watch},update,patch "
                    + "volumegroupsnapshotcontents/status:update,patch",
                Repository.Read("packaging/kubernetes/group-rights.yaml")
            )
        );
    }

    private static IEnumerable<string> All(string text, string pattern) =>
        Regex.Matches(text, pattern).Select(match => match.Groups[1].Value);

    private static IEnumerable<(string, string)> Missing(string rights, string manifests) =>
        (
            from right in rights.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            from verb in right.Split(':')[1].Split(',')
            select (right.Split(':')[0], verb)
        ).Except(
            from rule in Regex.Matches(manifests, @"resources: \[([^\]]+)\],?\s+verbs: \[([^\]]+)\]")
            from resource in rule.Groups[1].Value.Split(", ")
            from verb in rule.Groups[2].Value.Split(", ")
            select (resource, verb)
        );
}
