using System.Globalization;
using Storage.Wire;

namespace Storage.Backup;

/// <summary>A backup's name in the bucket: <c>backups/VOLUME/TIME-SESSION</c>. Names of volumes and times are not
/// encrypted.</summary>
/// <param name="Volume">The volume as users name it.</param>
/// <param name="Time">When its snapshot was taken, to the second.</param>
/// <param name="Session">The session that made it.</param>
public sealed record BackupName(string Volume, DateTimeOffset Time, uint Session)
{
    internal const string Folder = "backups/";

    private const string TimeFormat = "yyyyMMdd'T'HHmmss'Z'";

    /// <summary>The name of the object that describes the backup.</summary>
    public string Key => string.Create(CultureInfo.InvariantCulture, $"{Folder}{Volume}/{TimeText(Time)}-{Session:x8}");

    /// <summary>As <c>20261224T205000Z</c>.</summary>
    public static string TimeText(DateTimeOffset time) =>
        time.UtcDateTime.ToString(TimeFormat, CultureInfo.InvariantCulture);

    /// <summary>Reads a <see cref="Key"/>.</summary>
    /// <returns>Null if it is no backup's name.</returns>
    public static BackupName? Parse(string key)
    {
        int end = key.LastIndexOf('/');
        int dash = key.LastIndexOf('-');
        return
            key.StartsWith(Folder, StringComparison.Ordinal)
            && end > Folder.Length
            && dash > end
            && DateTimeOffset.TryParseExact(
                key.AsSpan(end + 1, dash - end - 1),
                TimeFormat,
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal,
                out DateTimeOffset time
            )
            && uint.TryParse(
                key.AsSpan(dash + 1),
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out uint session
            )
            ? new BackupName(key[Folder.Length..end], time, session)
            : null;
    }

    /// <summary>As users write it: VOLUME@TIME.</summary>
    public override string ToString() =>
        string.Create(CultureInfo.InvariantCulture, $"{Volume}@{Time:yyyy-MM-ddTHH:mm:ss}Z");
}

/// <summary>What became of the request to freeze a guest for a backup's snapshot.</summary>
/// <param name="State">A word such as <c>frozen</c> or <c>failed</c>.</param>
/// <param name="Guest">The guest's name; null if it is not known.</param>
/// <param name="Reason">Why the freeze has failed; null if it has not.</param>
public sealed record BackupFreeze(string? State, string? Guest, string? Reason);

/// <summary>What a backup holds: JSON in the object that <see cref="BackupName"/> names.</summary>
public sealed record VolumeBackup
{
    private const long LargestVolume = 1L << 50;
    private const int LongestJson = 64 << 20;

    /// <summary>The volume's id, which it keeps when it is renamed.</summary>
    public required string VolumeId { get; init; }

    /// <summary>The volume's UUID; null in backups of release 1.5 and older.</summary>
    public Guid? Uuid { get; init; }

    /// <summary>The serial number that was set for the volume; null for none.</summary>
    public string? Serial { get; init; }

    /// <summary>Bytes.</summary>
    public required long Size { get; init; }

    /// <summary>Where the data of an encrypted volume begins; 0 for others.</summary>
    public long DataOffset { get; init; }

    /// <summary>True if the volume is a share; null for others.</summary>
    public bool? IsShare { get; init; }

    /// <summary>A share's port and rules, as the cluster map had them; null if it had none, and in backups of release
    /// 1.5.</summary>
    public string? ShareRecord { get; init; }

    /// <summary>The snapshot that was read, by the name and the number that it had.</summary>
    public required string Snapshot { get; init; }

    /// <summary>The id of the snapshot that was read.</summary>
    public required ulong SnapshotId { get; init; }

    /// <summary>The mark of the backups among which a schedule's rules choose; null for none.</summary>
    public string? Series { get; init; }

    /// <summary>Whether an operator has made it, and not a tenant; null in backups of release 1.4 and older.</summary>
    public bool? ByOperator { get; init; }

    /// <summary>The id of the cluster that it was made of; null if that had format level 6 or less.</summary>
    public Guid? Cluster { get; init; }

    /// <summary>An epoch of that cluster's map in which the volume had its name; null without <see cref="Cluster"/>.
    /// </summary>
    public uint? Epoch { get; init; }

    /// <summary>The volume's notes when the backup was made; null for none.</summary>
    public IReadOnlyDictionary<string, string>? Notes { get; init; }

    /// <summary>What became of the freeze of its guest; null if none was asked for.</summary>
    public BackupFreeze? Freeze { get; init; }

    /// <summary>Bytes that were read of the volume for it.</summary>
    public long ReadBytes { get; init; }

    /// <summary>Bytes that it added to the bucket.</summary>
    public long AddedBytes { get; init; }

    /// <summary>Its <see cref="IndexPage"/>s, in order; null for an empty one.</summary>
    public required IReadOnlyList<string?> Pages { get; init; }

    /// <summary>The pages' names.</summary>
    internal ChunkName?[] PageNames() => [.. Pages.Select(page => page is null ? (ChunkName?)null : ParsePage(page))];

    internal byte[] Seal(Vault vault, BackupName name) =>
        vault.Seal(
            name.Key,
            System.Text.Json.JsonSerializer.SerializeToUtf8Bytes(this, BackupJson.Default.VolumeBackup)
        );

    /// <exception cref="MalformedDataException">It is damaged.</exception>
    public static VolumeBackup Open(Vault vault, BackupName name, byte[] bytes, int chunkSize) =>
        Decode(vault.Open(name.Key, bytes, LongestJson), name.Key, chunkSize);

    /// <exception cref="MalformedDataException">It makes no sense.</exception>
    internal static VolumeBackup Decode(ReadOnlySpan<byte> json, string name, int chunkSize)
    {
        VolumeBackup backup = BackupJson.Read(json, BackupJson.Default.VolumeBackup, name);
        if (
            backup.Size is < 0 or > LargestVolume
            || backup.DataOffset < 0
            || backup.DataOffset > backup.Size
            || backup.Pages is null
            || backup.Snapshot is null
            || backup.VolumeId is null
            || backup.Notes?.Values.Any(value => value is null) is true
            || backup.Pages.Count != PageCount(backup.Size, chunkSize)
        )
        {
            throw new MalformedDataException($"{name} in the backup's bucket makes no sense");
        }

        _ = backup.PageNames();
        return backup;
    }

    internal static int PageCount(long size, int chunkSize)
    {
        long covered = (long)chunkSize * IndexPage.Chunks;
        return (int)((size + covered - 1) / covered);
    }

    private static ChunkName ParsePage(string text) =>
        ChunkName.TryParse(text, out ChunkName name)
            ? name
            : throw new MalformedDataException($"'{text}' in a backup names no page");
}
