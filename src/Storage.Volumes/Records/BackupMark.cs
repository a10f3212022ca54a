using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A volume's newest backup in one bucket, so that lists need not ask any store. The omap of the volume's header has it
/// under <c>last_backup/REPOSITORY</c>: version u8 (1), time i64 in milliseconds since 1970, and the target's name.
/// </summary>
/// <param name="Repository">Tells the bucket from others.</param>
/// <param name="Time">When the backup's snapshot was taken.</param>
/// <param name="Target">The backup target; empty if a command has named the bucket.</param>
public sealed record BackupMark(string Repository, DateTimeOffset Time, string Target)
{
    internal const string Keys = "last_backup/";

    private const byte FormatVersion = 1;
    private const int MostRead = 128;

    /// <summary>Reads the marks of a volume. A damaged one is left out, and its bucket's next backup replaces it.
    /// </summary>
    public static async ValueTask<List<BackupMark>> ReadAsync(
        IObjectClient client,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        [
            .. (await HeaderOf(client, volume).ListAsync(Keys, cancellation, MostRead))
                .Select(Decode)
                .OfType<BackupMark>(),
        ];

    /// <summary>Stores a volume's mark for a bucket, or with null removes it. A removed volume gets none.</summary>
    public static async ValueTask WriteAsync(
        IObjectClient client,
        VolumeInfo volume,
        string repository,
        BackupMark? mark,
        CancellationToken cancellation
    )
    {
        var changes = new RecordChanges();
        changes.Operation.Add(OperationCode.AssertExists);
        _ = mark is null ? changes.Remove(Keys + repository) : changes.Set(Keys + repository, mark.Encode());
        await HeaderOf(client, volume).TryChangeAsync(changes, cancellation);
    }

    private static RecordObject HeaderOf(IObjectClient client, VolumeInfo volume) =>
        new(client, volume.PoolId, volume.HeaderObject);

    private static BackupMark? Decode((string Key, byte[] Value) entry)
    {
        try
        {
            var reader = new WireReader(entry.Value);
            reader.ReadVersion(FormatVersion, "mark of a backup");
            (long time, string target) = (reader.ReadInt64(), reader.ReadString());
            return UnixTime.IsValid(time) && (target.Length == 0 || VolumeName.IsValidPart(target))
                ? new BackupMark(entry.Key[Keys.Length..], DateTimeOffset.FromUnixTimeMilliseconds(time), target)
                : null;
        }
        catch (MalformedDataException)
        {
            return null;
        }
    }

    private byte[] Encode()
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteInt64(Time.ToUnixTimeMilliseconds());
        writer.WriteString(Target);
        return writer.ToArray();
    }
}
