using System.Globalization;
using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Tells which snapshots are copies of each other, across clusters. A snapshot that an import took has the identity of
/// the stream's snapshot: the header's omap keeps it as text under <c>origin/SNAPSHOT-ID</c>. If the import could not
/// compare everything, <c>? </c> stands before that text. Such a snapshot, like every other, has an identity of its
/// own.
/// </summary>
internal sealed class SnapshotOrigins
{
    private const string Keys = "origin/";
    private const string Unconfirmed = "? ";
    private const int RemovedAtOnce = 8;

    private readonly VolumeInfo _volume;
    private readonly Dictionary<string, byte[]> _origins;

    private SnapshotOrigins(VolumeInfo volume, Dictionary<string, byte[]> origins) =>
        (_volume, _origins) = (volume, origins);

    public static async ValueTask<SnapshotOrigins> ReadAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        new(
            volume,
            new Dictionary<string, byte[]>(
                await store.Client.ReadOmapAsync(
                    volume.PoolId,
                    volume.HeaderObject,
                    $"read where the snapshots of volume {volume.Name} come from",
                    cancellation,
                    Keys
                ),
                StringComparer.Ordinal
            )
        );

    /// <summary>Notes the origin of a snapshot of a locked volume, and forgets some of removed snapshots.</summary>
    public static async ValueTask AddAsync(
        VolumeStore store,
        Volume volume,
        VolumeSnapshot snapshot,
        string origin,
        bool isConfirmed,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = volume.Info;
        SnapshotOrigins known = await ReadAsync(store, info, cancellation);
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
        foreach (string key in known._origins.Keys.Except(info.Snapshots.All.Select(KeyOf)).Take(RemovedAtOnce))
        {
            operation.Add(OperationCode.RemoveOmap, key: Encoding.UTF8.GetBytes(key));
        }

        operation.Add(
            OperationCode.SetOmap,
            key: Encoding.UTF8.GetBytes(KeyOf(snapshot)),
            value: Encoding.UTF8.GetBytes(isConfirmed ? origin : Unconfirmed + origin)
        );
        await store.Headers.ChangeLockedHeaderAsync(volume, operation, cancellation);
    }

    /// <summary>Whether an import has noted where a snapshot comes from.</summary>
    public bool IsCopy(VolumeSnapshot snapshot) => _origins.ContainsKey(KeyOf(snapshot));

    /// <summary>Whether a snapshot was imported as a copy of another, by an import that could not confirm it.</summary>
    public bool IsUnconfirmedCopy(VolumeSnapshot snapshot, string origin) => Find(snapshot) == Unconfirmed + origin;

    /// <summary>A text without spaces that a snapshot shares only with its confirmed copies.</summary>
    public string Identify(VolumeSnapshot snapshot) =>
        Find(snapshot) is { } origin && !origin.StartsWith(Unconfirmed, StringComparison.Ordinal)
            ? origin
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{_volume.Id}.{snapshot.Id:x}.{snapshot.CreatedUnixMilliseconds:x}"
            );

    private string? Find(VolumeSnapshot snapshot) =>
        _origins.TryGetValue(KeyOf(snapshot), out byte[]? origin) ? Encoding.UTF8.GetString(origin) : null;

    private static string KeyOf(VolumeSnapshot snapshot) =>
        string.Create(CultureInfo.InvariantCulture, $"{Keys}{snapshot.Id:x16}");
}
