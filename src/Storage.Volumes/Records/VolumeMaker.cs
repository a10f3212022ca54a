using System.Text;

namespace Storage.Volumes;

/// <summary>
/// Says that the command which makes a volume has not finished. Such a volume holds nothing that is not elsewhere, so
/// the same command may remove it and begin anew. The header's attribute <c>made_by</c> is the text <c>create</c>, or
/// the source's <see cref="VolumePlace"/>. It counts only while the volume is marked as being imported.
/// </summary>
/// <param name="CopyOf">The volume that is being copied; null if an encrypted volume is being created.</param>
public sealed record VolumeMaker(VolumePlace? CopyOf)
{
    internal const string Attribute = "made_by";

    private const string SnapshotPrefix = "copy-";

    /// <summary>The snapshot that a copy takes of a source in use. It exists only while the copy is
    /// unfinished.</summary>
    internal static string SnapshotFor(string copyId) => SnapshotPrefix + copyId;

    /// <summary>Whether a snapshot's name is that of some copy's.</summary>
    internal static bool IsSnapshotOfCopy(string name) =>
        name.Length == SnapshotPrefix.Length + VolumeDirectory.IdLength
        && name.StartsWith(SnapshotPrefix, StringComparison.Ordinal)
        && name[SnapshotPrefix.Length..].All(char.IsAsciiHexDigitLower);

    internal static VolumeMaker? Decode(byte[]? value) =>
        value is null ? null : new VolumeMaker(VolumePlace.Parse(Encoding.UTF8.GetString(value)));

    internal byte[] Encode() => Encoding.UTF8.GetBytes(CopyOf?.ToString() ?? "create");
}
