using System.Globalization;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>What the driver notes in a volume's metadata. The controller has no other state.</summary>
internal sealed class VolumeNotes(Dictionary<string, string> notes)
{
    /// <summary>The name of the driver that has created or used the volume.</summary>
    public const string Driver = DriverVolumes.Note;

    /// <summary>A hash of what CreateVolume has asked for, apart from the size; only if the driver has created it.
    /// </summary>
    public const string Request = "csi.request";

    /// <summary>The size in bytes that the volume is to have; removed by the last step of its creation.</summary>
    public const string Unfinished = "csi.unfinished";

    public const string FileSystem = "csi.fs-type";

    /// <summary>Seconds for which the volume stays in the trash.</summary>
    public const string Keep = "csi.keep-seconds";

    public const string SourceSnapshot = "csi.source-snapshot";
    public const string SourceVolume = "csi.source-volume";
    public const string ClaimName = "csi.claim";
    public const string ClaimNamespace = "csi.claim-namespace";

    private const int MostRead = 64;

    public string? this[string key] => notes.GetValueOrDefault(key);

    public static async Task<VolumeNotes> ReadAsync(ControllerCall call, VolumeInfo volume) =>
        new(new((await call.Store.Metadata.ReadPageAsync(volume, "csi.", MostRead, call.Cancellation)).Notes));

    /// <summary>Notes that the driver uses a volume which somebody else has created, so that lists show it.</summary>
    public static async Task AdoptAsync(ControllerCall call, VolumeInfo volume)
    {
        if (await call.Store.Metadata.FindAsync(volume, Driver, call.Cancellation) is null)
        {
            await call.Services.VolumeMetadata.ChangeAsync(
                new() { Volume = new VolumeId(volume.Uuid).Reference, Set = { [Driver] = call.Options.DriverName } },
                call.Caller,
                call.Cancellation
            );
        }
    }

    /// <summary>A note as a number; null if it is absent or none.</summary>
    public long? Number(string key) =>
        long.TryParse(this[key], NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;

    /// <summary>Describes the volume of these notes.</summary>
    public V1.Volume Describe(VolumeInfo volume, CsiOptions options)
    {
        var described = new V1.Volume
        {
            VolumeId = volume.Uuid.ToString(),
            CapacityBytes = volume.UsableSize,
            ContentSource =
                this[SourceSnapshot] is { } snapshot ? new() { Snapshot = new() { SnapshotId = snapshot } }
                : this[SourceVolume] is { } source ? new() { Volume = new() { VolumeId = source } }
                : null,
        };
        if (this[FileSystem] is { } type)
        {
            described.VolumeContext[CsiKeys.FileSystem] = type;
        }

        if (volume.IsShare)
        {
            described.VolumeContext[CsiKeys.Share] = "true";
        }

        if (volume.DataOffset > 0)
        {
            described.VolumeContext[CsiKeys.Encrypted] = "true";
        }

        if (options.Topology.Count > 0)
        {
            described.AccessibleTopology.Add(new Topology { Segments = { options.Topology.ToDictionary() } });
        }

        return described;
    }
}
