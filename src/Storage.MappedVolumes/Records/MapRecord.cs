using System.Text.Json.Serialization;
using Storage.Block;

namespace Storage.MappedVolumes.Records;

/// <summary>What a map is to be. It is written before anything else is done, and removed last. The same record under
/// <c>/etc</c> makes the map persistent.</summary>
internal sealed record MapRecord
{
    public const int FormatVersion = 1;

    /// <summary>The version of a share's record, which older releases must not take for a disk's.</summary>
    public const int MountVersion = 2;

    public int Version { get; init; } = FormatVersion;

    public required string ClusterFolder { get; init; }

    /// <summary>The name that the volume or snapshot had when it was first mapped. Its link keeps this name.</summary>
    public required string Volume { get; init; }

    public required Guid Uuid { get; init; }

    /// <summary>The snapshot's id; 0 for the volume itself.</summary>
    public ulong SnapshotId { get; init; }

    /// <summary>Null only in a persistent record, for the first transport that works.</summary>
    public MapTransport? Via { get; init; }

    /// <summary>The transports to try, in this order; null for all.</summary>
    public IReadOnlyList<MapTransport>? Transports { get; init; }

    public bool PrefersGrowth { get; init; }

    public bool ReadOnly { get; init; }

    public required int BlockSize { get; init; }

    public string? KeyFile { get; init; }

    public required IReadOnlyList<string> NodeNames { get; init; }

    /// <summary>A random number that the kernel keeps with the device, so that no other device is taken for it.
    /// </summary>
    public ulong Cookie { get; init; }

    /// <summary>The name under which the server opens and locks the volume. It stays when the server restarts, so the
    /// new server fences the old one at once.</summary>
    public string? GatewayName { get; init; }

    /// <summary>The map has a link under <c>/dev/storage</c>, because no other map had that path.</summary>
    public bool HasNameLink { get; init; }

    /// <summary>Where a share is mounted; null for a disk.</summary>
    public MountRecord? Mount { get; init; }

    /// <summary>Names the map's folder, files and link. A volume or snapshot has one map on a machine.</summary>
    [JsonIgnore]
    public string Key =>
        Mount is not null ? KeyOfMount(Uuid)
        : SnapshotId == 0 ? $"{Uuid}"
        : $"{Uuid}-{SnapshotId}";

    [JsonIgnore]
    public VolumeName Name => VolumeName.Parse(Volume);

    /// <summary>How the services find the volume or snapshot, whatever the volume is called now.</summary>
    [JsonIgnore]
    public string Identifier => Name.Snapshot is { } snapshot ? $"id:{Uuid}@{snapshot}" : $"id:{Uuid}";

    public static string KeyOfMount(Guid share) => $"share-{share}";

    /// <summary>Whether a header is that of the mapped volume or snapshot.</summary>
    public bool Matches(VolumeInfo info) => info.Uuid == Uuid && (info.Snapshot?.Id ?? 0) == SnapshotId;
}

/// <summary>How a share is mounted.</summary>
/// <param name="Path">The mount point, without links.</param>
/// <param name="Flags">Flags of mount(2).</param>
/// <param name="Options">Further options of the NFS client.</param>
internal sealed record MountRecord(string Path, uint Flags, string Options)
{
    /// <summary>Where each of its relays listens, since a mount cannot change its port; 0 in a persistent record.
    /// </summary>
    public int Port { get; init; }
}

/// <summary>What a map's transport has noted about it.</summary>
internal sealed record MapStatus
{
    /// <summary>The kernel's name of the disk, once there was one.</summary>
    public string? Disk { get; init; }

    /// <summary>Why the map has failed for good.</summary>
    public string? Failure { get; init; }

    /// <summary>The kind of <see cref="Failure"/>; null for <see cref="MapProblem.Failed"/>.</summary>
    public MapProblem? FailureKind { get; init; }

    /// <summary>Why the last server could not serve, or what the present one cannot do.</summary>
    public string? Trouble { get; init; }

    /// <summary>When the attachment was made under which the disk is served, in Unix milliseconds; null if there has
    /// been none.</summary>
    public long? AttachedSince { get; init; }

    /// <summary>Set by a server that has ended because the volume's header was restored, until the next one serves.
    /// </summary>
    public ulong? Restoration { get; init; }

    /// <summary>The NVMe subsystem.</summary>
    public string? Subsystem { get; init; }

    /// <summary>The NQN that unmapping removes from the subsystem's hosts.</summary>
    public string? AddedHost { get; init; }
}

/// <summary>JSON of the maps' files. Unknown fields are passed over, since a server may be older than the command.
/// </summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    WriteIndented = true,
    UseStringEnumConverter = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault
)]
[JsonSerializable(typeof(MapRecord))]
[JsonSerializable(typeof(MapStatus))]
internal sealed partial class MapJson : JsonSerializerContext;
