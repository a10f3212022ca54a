using System.Globalization;

namespace Storage.Cluster;

/// <summary>The names of daemons' own identities: <c>osd.ID</c>, <c>nbd.NODE</c> and <c>s3.NODE</c>. The monitors
/// choose them, and all other identities that may serve have names that begin with <see cref="Entity.NodePrefix"/>. So
/// a certificate's name tells what its holder may run, also to a peer that has no map yet.</summary>
public static class DaemonNames
{
    private const string OsdPrefix = "osd.";

    /// <summary>The identity of an OSD.</summary>
    public static string OfOsd(ulong id) => string.Create(CultureInfo.InvariantCulture, $"{OsdPrefix}{id}");

    /// <summary>The identity of a node's gateway.</summary>
    /// <param name="role"><c>nbd</c> or <c>s3</c>.</param>
    /// <param name="node">The node's identity, with its prefix.</param>
    public static string OfGateway(string role, string node) => $"{role}.{node[Entity.NodePrefix.Length..]}";

    /// <summary>Whether an identity that may serve may appear as an OSD. A node may appear as any.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="id">The OSD's number; null if the peer has not told it yet.</param>
    public static bool MayRunOsd(string name, ulong? id) =>
        name.StartsWith(OsdPrefix, StringComparison.Ordinal)
            ? id is null || name == OfOsd(id.Value)
            : !name.StartsWith("nbd.", StringComparison.Ordinal) && !name.StartsWith("s3.", StringComparison.Ordinal);
}
