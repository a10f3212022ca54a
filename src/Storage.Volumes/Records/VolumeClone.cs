using System.Globalization;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A clone of one of a volume's snapshots, as the volume knows it. The omap of the volume's header object has the key
/// <c>clone/SNAPSHOT/POOL/VOLUME</c> for each: snapshot's and pool's id in hexadecimal digits, and the clone's id. A
/// snapshot that has one is not removed.
/// </summary>
/// <param name="SnapshotId">The snapshot.</param>
/// <param name="PoolId">The clone's pool.</param>
/// <param name="VolumeId">The clone's id.</param>
internal readonly record struct VolumeClone(ulong SnapshotId, long PoolId, string VolumeId)
{
    /// <summary>How the keys of all clones begin.</summary>
    public const string AllKeys = "clone/";

    /// <summary>How the keys of a snapshot's clones begin.</summary>
    public static string KeysOf(ulong snapshot) =>
        string.Create(CultureInfo.InvariantCulture, $"{AllKeys}{snapshot:x16}/");

    public string Key => string.Create(CultureInfo.InvariantCulture, $"{KeysOf(SnapshotId)}{PoolId:x}/{VolumeId}");

    public static VolumeClone Parse(string key)
    {
        string[] parts = key.Split('/');
        return
            parts.Length == 4
            && ulong.TryParse(
                parts[1],
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out ulong snapshot
            )
            && long.TryParse(parts[2], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long pool)
            && parts[3].Length <= VolumeDirectory.IdLength
            && new VolumeClone(snapshot, pool, parts[3]) is var clone
            && clone.Key == key // otherwise the key could not be removed
            ? clone
            : throw new Wire.MalformedDataException($"a volume's header has the key '{key}'");
    }
}
