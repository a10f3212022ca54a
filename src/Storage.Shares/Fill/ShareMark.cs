using Storage.Block;
using Storage.Cluster;
using Storage.Files;
using Storage.Messaging;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Shares;

/// <summary>
/// How full a share was when it was last mounted, or why it could not be. So lists need no mount and no passphrase.
/// From level 7 on, the omap of the volume's header has it under <c>share_fill</c>:
/// <code>
/// version u8 (1), the share's generation u64, the volume's size i64, total i64, free i64, files i64, damage (text)
/// </code>
/// </summary>
/// <param name="Usage">The figures of <c>df</c>; all 0 if it cannot be mounted.</param>
/// <param name="Damage">Why it cannot be mounted; empty if it can.</param>
public sealed record ShareMark(ShareUsage Usage, string Damage = "")
{
    /// <summary>From this part of a share on, health warns.</summary>
    public const double NearlyFull = 0.9;

    private const string Key = "share_fill";
    private const byte FormatVersion = 1;

    /// <summary>The bytes of files and of their metadata.</summary>
    public long UsedBytes => Usage.TotalBytes - Usage.FreeBytes;

    /// <summary>Whether health warns of it.</summary>
    public bool IsNearlyFull => Usage.TotalBytes > 0 && UsedBytes >= Usage.TotalBytes * NearlyFull;

    /// <summary>The volume has grown since. The figures count all of that as free.</summary>
    internal bool IsEstimate { get; private init; }

    /// <summary>Reads a share's mark; null if it has none, or one of content that was replaced since.</summary>
    public static async ValueTask<ShareMark?> ReadAsync(
        VolumeStore store,
        VolumeInfo share,
        CancellationToken cancellation
    ) => await HeaderOf(store, share).ReadAsync(Key, cancellation) is { } stored ? Decode(stored, share) : null;

    /// <summary>Finds it out from the share's file system, and stores nothing.</summary>
    /// <returns>Null if the share is encrypted or unfinished, or if a gateway has changed it under the reader.
    /// </returns>
    public static async ValueTask<ShareMark?> ProbeAsync(
        VolumeStore store,
        VolumeInfo share,
        CancellationToken cancellation
    )
    {
        if (share is not { DataOffset: 0, IsIdle: true, IsRemoving: false, Mirror.IsCopy: false })
        {
            return null;
        }

        try
        {
            var disk = new ShareDisk(await store.OpenAsync(share.Name, null, cancellation));
            return new(await ShareFileSystem.ProbeAsync(disk, store.Time).WaitAsync(cancellation));
        }
        catch (ShareDamagedException e)
        {
            VolumeInfo now = await store.GetAsync(share.Name, cancellation);
            return share.Openers.All.Count + now.Openers.All.Count == 0 && now.IsIdle ? new(default, e.Message) : null;
        }
        catch (ShareStoppedException e)
        {
            throw new VolumeException(VolumeProblem.Conflict, $"share {share.Name} cannot be read: {e.Message}");
        }
    }

    /// <summary>Stores it, if the cluster's level allows that. A removed share gets none.</summary>
    internal async ValueTask WriteAsync(VolumeStore store, VolumeInfo share, CancellationToken cancellation)
    {
        if (store.Client.Map!.Level >= FormatLevel.RedundantShares)
        {
            var changes = new RecordChanges();
            changes.Operation.Add(OperationCode.AssertExists);
            await HeaderOf(store, share).TryChangeAsync(changes.Set(Key, Encode(share)), cancellation);
        }
    }

    private static RecordObject HeaderOf(VolumeStore store, VolumeInfo share) =>
        new(store.Client, share.PoolId, share.HeaderObject);

    // A tenant can write its volume's header. A malformed mark counts as none, and is replaced.
    private static ShareMark? Decode(byte[] stored, VolumeInfo share)
    {
        try
        {
            var reader = new WireReader(stored);
            reader.ReadVersion(FormatVersion, "mark of a share");
            (ulong generation, long size) = (reader.ReadUInt64(), reader.ReadInt64());
            (long total, long free, long files) = (reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt64());
            string damage = GatewayReport.Printable(reader.ReadString());
            long gained = damage.Length > 0 ? 0 : share.Size - size;
            return
                generation == share.ShareGeneration
                && files >= 0
                && 0 <= free
                && free <= total
                && total <= size
                && size <= share.Size
                ? new(new(total + gained, free + gained, files), damage) { IsEstimate = gained > 0 }
                : null;
        }
        catch (MalformedDataException)
        {
            return null;
        }
    }

    private byte[] Encode(VolumeInfo share)
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(share.ShareGeneration);
        writer.WriteInt64(share.Size);
        writer.WriteInt64(Usage.TotalBytes);
        writer.WriteInt64(Usage.FreeBytes);
        writer.WriteInt64(Usage.Files);
        writer.WriteString(GatewayReport.Printable(Damage));
        return writer.ToArray();
    }
}
