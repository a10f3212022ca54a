using System.Text.RegularExpressions;
using Storage.Block;
using Storage.Coding;

namespace Storage.Nodes.Kubernetes;

/// <summary>How the CSI driver is to be installed in Kubernetes. The defaults are those of the Helm chart.</summary>
public sealed partial record DriverInstallation
{
    /// <summary>The namespace of Kubernetes in which the driver runs, unless another is named.</summary>
    public const string UsualKubeNamespace = "storage-csi";

    /// <summary>The kubelet's folder, unless another is named.</summary>
    public const string UsualKubeletFolder = "/var/lib/kubelet";

    /// <summary>The image's name in a registry. Null prints only the namespace and the Secret.</summary>
    public string? Image { get; init; }

    /// <summary>The pool that the driver may use.</summary>
    public string Pool { get; init; } = VolumeName.DefaultPool;

    /// <summary>The namespace of that pool to which it is kept; null for the whole pool.</summary>
    public string? Namespace { get; init; }

    /// <summary>The namespace of Kubernetes in which it runs.</summary>
    public string KubeNamespace { get; init; } = UsualKubeNamespace;

    /// <summary>The kubelet's <c>--root-dir</c>.</summary>
    public string KubeletFolder { get; init; } = UsualKubeletFolder;

    /// <summary>Classes for snapshots are made too, which needs their CRDs.</summary>
    public bool HasSnapshotClasses { get; init; }

    /// <summary>Group snapshots are served. Without their CRDs, the snapshotter then takes no snapshots at all.
    /// </summary>
    public bool HasGroupSnapshots { get; init; }

    /// <summary>Checks all names. None that passes needs quotes in YAML.</summary>
    /// <exception cref="OperatorException">One is not valid.</exception>
    public void Check()
    {
        Require(
            Image is null || ImageName().IsMatch(Image),
            $"--image {Image}: write the name that the nodes pull, as in registry.example.com/storage:1.6.0."
        );
        Require(
            VolumeName.IsValidPart(Pool) && (Namespace is null || VolumeName.IsValidPart(Namespace)),
            $"--pool and --namespace take a name of 1 to {VolumeName.LongestPart} letters, digits and '._-'."
        );
        Require(
            DnsLabel().IsMatch(KubeNamespace),
            $"--kube-namespace {KubeNamespace}: use up to 63 small letters, digits and inner hyphens."
        );

        // The driver's socket lies 46 characters deeper, and a socket's path has at most 107.
        Require(
            KubeletFolder.Length <= 61 && PlainPath().IsMatch(KubeletFolder),
            $"--kubelet-dir {KubeletFolder}: write a whole path of up to 61 letters, digits and '/._-', without a "
                + "slash at its end."
        );
    }

    private static void Require(bool condition, string problem)
    {
        if (!condition)
        {
            throw new OperatorException(problem);
        }
    }

    [GeneratedRegex(@"^[A-Za-z0-9][-A-Za-z0-9._:/@]{0,499}\z")]
    private static partial Regex ImageName();

    [GeneratedRegex(@"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\z")]
    private static partial Regex DnsLabel();

    [GeneratedRegex(@"^(/[-A-Za-z0-9._]+)+\z")]
    private static partial Regex PlainPath();
}
