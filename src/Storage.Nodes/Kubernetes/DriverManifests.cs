using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Nodes.Kubernetes;

/// <summary>Writes what <c>kubectl apply</c> takes. The manifests of <c>packaging/kubernetes</c> are built in, and
/// their default values are replaced.</summary>
public static partial class DriverManifests
{
    /// <summary>Writes the namespace, the Secret and, if there is an image, the driver and its classes.</summary>
    /// <returns>Documents of YAML, which hold the identity's private key.</returns>
    /// <exception cref="Coding.OperatorException">A name is not valid.</exception>
    public static string Write(DriverInstallation wanted, DriverSecret secret)
    {
        wanted.Check();
        var text = new StringBuilder(NamespaceAndSecret(wanted.KubeNamespace, secret));
        if (wanted.Image is not null)
        {
            string built =
                Read("driver.yaml")
                + (wanted.HasSnapshotClasses ? Read("snapshot-classes.yaml") : "")
                + (wanted.HasGroupSnapshots ? Read("group-rights.yaml") : "")
                + (wanted is { HasSnapshotClasses: true, HasGroupSnapshots: true } ? Read("group-class.yaml") : "");

            // One pass, so that nothing which the user has typed is taken for a default.
            text.Append(Defaults().Replace(built, match => Replace(match, wanted, secret)));
        }

        return text.ToString().TrimEnd();
    }

    private static string NamespaceAndSecret(string kubeNamespace, DriverSecret secret)
    {
        IEnumerable<string> files = secret
            .Files()
            .Select(file => $"  {file.Name}: {Convert.ToBase64String(Encoding.UTF8.GetBytes(file.Content))}");
        return $"""
            apiVersion: v1
            kind: Namespace
            metadata:
              name: "{kubeNamespace}"
              labels:
                pod-security.kubernetes.io/enforce: privileged
            ---
            apiVersion: v1
            kind: Secret
            metadata:
              name: storage-csi
              namespace: "{kubeNamespace}"
            data:
            {string.Join('\n', files)}

            """;
    }

    private static string Replace(Match match, DriverInstallation wanted, DriverSecret secret) =>
        match.Value switch
        {
            ['i', ..] => $"image: \"{wanted.Image}\"",
            ['n', ..] => $"namespace: \"{wanted.KubeNamespace}\"",
            ['s', ..] => $"secret-revision: \"{secret.Revision}\"",
            ['C', ..] => wanted.HasGroupSnapshots ? "CSIVolumeGroupSnapshot=true" : match.Value,
            ['/', ..] => wanted.KubeletFolder,
            _ => $"{match.Groups["item"]}--pool={wanted.Pool}"
                + (wanted.Namespace is null ? "" : $"{match.Groups["item"]}--namespace={wanted.Namespace}"),
        };

    // The first line tells who has written the file.
    private static string Read(string name)
    {
        using var reader = new StreamReader(typeof(DriverManifests).Assembly.GetManifestResourceStream(name)!);
        reader.ReadLine();
        return reader.ReadToEnd();
    }

    [GeneratedRegex(
        """image: "storage:[^"]+"|namespace: "storage-csi"|secret-revision: ""|/var/lib/kubelet"""
            + @"|CSIVolumeGroupSnapshot=false|(?<item>\n +- )--pool=volumes"
    )]
    private static partial Regex Defaults();
}
