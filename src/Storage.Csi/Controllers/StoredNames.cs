using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>The names that callers' volumes and snapshots have in the cluster. A caller's name stays readable where
/// the cluster allows it, and becomes a hash otherwise. Repeated calls find their work by these names, so the rules
/// never change.</summary>
internal static class StoredNames
{
    private const int LongestRequested = 128;

    // With this, a snapshot's id stays within the 128 bytes that the specification allows.
    private const int LongestReadable = 80;
    private const string Reserved = "csi.";
    private const string HelperPrefix = "csiclone.";

    public static string OfVolume(string name) =>
        IsReadable(name) && !name.StartsWith(Reserved, StringComparison.Ordinal) ? name : Reserved + Hash(name);

    public static string OfSnapshot(string name) => Tagged("csi", name);

    /// <summary>The id of a group snapshot, which also names each volume's part in it.</summary>
    public static string OfGroupSnapshot(string name) => Tagged("csigroup", name);

    /// <summary>The snapshot of which a volume is cloned from another.</summary>
    public static string OfHelper(VolumeName clone) => HelperPrefix + Hash(clone.ToString());

    /// <summary>The name under which a deleted volume keeps its snapshots.</summary>
    public static string OfDeleted(VolumeId volume) => DriverVolumes.DeletedName(volume.Uuid);

    public static bool IsDeleted(VolumeInfo volume) => volume.IsRemoving || DriverVolumes.IsDeleted(volume);

    public static bool IsHelper(string snapshot) => snapshot.StartsWith(HelperPrefix, StringComparison.Ordinal);

    public static bool IsOfGroup(string snapshot) => HasTag("csigroup", snapshot);

    /// <summary>Whether a caller of the driver has asked for a snapshot, alone or in a group.</summary>
    public static bool IsRequested(string snapshot) => HasTag("csi", snapshot) || IsOfGroup(snapshot);

    /// <summary>128 bits of a text's SHA-256.</summary>
    public static string Hash(string text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 16));

    private static string Tagged(string tag, string name) => IsReadable(name) ? $"{tag}-{name}" : $"{tag}.{Hash(name)}";

    private static bool HasTag(string tag, string name) =>
        name.StartsWith(tag + "-", StringComparison.Ordinal) || name.StartsWith(tag + ".", StringComparison.Ordinal);

    private static bool IsReadable(string name) =>
        Encoding.UTF8.GetByteCount(CsiErrors.Require(name, "name")) <= LongestRequested
            ? name.Length <= LongestReadable && VolumeName.IsValidPart(name)
            : throw CsiErrors.Invalid($"a name has at most {LongestRequested} bytes");
}
