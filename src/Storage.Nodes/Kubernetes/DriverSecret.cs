using System.Security.Cryptography;
using System.Text;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Security;

namespace Storage.Nodes.Kubernetes;

/// <summary>What the driver's pods need to reach a cluster. Kubernetes shows it to them as a read-only folder.
/// </summary>
/// <param name="Cluster">The cluster's id and its monitors.</param>
/// <param name="Identity">Null for a cluster without identities.</param>
public sealed record DriverSecret(ClusterFile Cluster, Credentials? Identity)
{
    /// <summary>Changes with the key and with the monitors, but not with a renewed certificate. Tells no secret.
    /// </summary>
    public string Revision =>
        Convert.ToHexStringLower(
            SHA256.HashData(Encoding.UTF8.GetBytes(Cluster.ToClientJson() + Identity?.Own.Principal.Key))
        )[..12];

    /// <summary>Reads a folder into which Kubernetes has put the <see cref="Files"/>.</summary>
    /// <exception cref="OperatorException">It describes no cluster.</exception>
    /// <exception cref="IOException">Its identity is damaged.</exception>
    public static DriverSecret Read(string folder) =>
        new(
            ClusterFile.TryRead(folder)
                ?? throw new OperatorException(
                    $"{folder} has no {ClusterFile.FileName}; apply what 'storage csi setup --secret-only' prints."
                ),
            new IdentityFolder(folder).Current
        );

    /// <summary>The names and contents of its files.</summary>
    public IEnumerable<(string Name, string Content)> Files()
    {
        yield return (ClusterFile.FileName, Cluster.ToClientJson());
        if (Identity is not null)
        {
            using ECDsa key = Identity.OpenKey();
            yield return (IdentityFolder.TrustName, Identity.Trust.ToPem());
            yield return (IdentityFolder.IdentityName, Credentials.ToPem(Identity.Certificate.RawData, key));
        }
    }

    /// <summary>Puts it into a writable folder, where the certificate can be renewed. A certificate that was renewed
    /// there stays, unless the Secret has another key. Processes that use the folder take a new key by themselves.
    /// </summary>
    /// <exception cref="OperatorException">The folder belongs to another cluster.</exception>
    public void CopyTo(string folder)
    {
        if (ClusterFile.TryRead(folder) is { } there && there.Fsid != Cluster.Fsid)
        {
            throw new OperatorException(
                $"{folder} belongs to the cluster {there.Fsid}, but the Secret to {Cluster.Fsid}. Remove that folder "
                    + "from the node when it has no disk of the old cluster any more, or restart the node."
            );
        }

        Directory.CreateDirectory(folder);
        var copy = new IdentityFolder(folder);
        if (Identity is not null && !IsAsGood(copy.Current, Identity))
        {
            using ECDsa key = Identity.OpenKey();
            copy.Install(key, Identity.Certificate.RawData, Identity.Trust, isMixed: false);
        }

        new ClusterFile
        {
            Folder = folder,
            Fsid = Cluster.Fsid,
            Monitors = Cluster.Monitors,
        }.Write();
    }

    private static bool IsAsGood(Credentials? copy, Credentials original) =>
        copy?.Own.Principal.Key == original.Own.Principal.Key
        && (copy.Trust.Step, copy.Own.Ends).CompareTo((original.Trust.Step, original.Own.Ends)) >= 0;
}
