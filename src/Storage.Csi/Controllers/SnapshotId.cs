using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>A snapshot's id is <c>UUID@NAME</c>: its volume's id, and its name there.</summary>
internal readonly record struct SnapshotId(VolumeId Volume, string Name)
{
    /// <summary>What the services take for the snapshot's name.</summary>
    public string Reference => $"{Volume.Reference}@{Name}";

    /// <summary>The id of the snapshot at which a volume was read.</summary>
    public static SnapshotId Of(VolumeInfo snapshot) => new(new VolumeId(snapshot.Uuid), snapshot.Snapshot!.Name);

    /// <summary>Reads a request's id; null if no snapshot can have it.</summary>
    /// <exception cref="RpcException">It is empty.</exception>
    public static SnapshotId? TryParse(string text, string field = "snapshot_id") =>
        CsiErrors.Require(text, field).Split('@') is [{ Length: > 0 } volume, var name]
        && VolumeId.TryParse(volume) is { } id
        && VolumeName.IsValidPart(name)
            ? new SnapshotId(id, name)
            : null;

    public override string ToString() => $"{Volume}@{Name}";
}
