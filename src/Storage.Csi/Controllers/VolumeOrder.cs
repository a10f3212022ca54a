using System.Globalization;
using Google.Protobuf;
using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>A request to create a volume, checked as far as that needs no cluster.</summary>
internal sealed class VolumeOrder
{
    private readonly CreateVolumeRequest _request;
    private readonly CsiOptions _options;
    private readonly TimeSpan? _keep;

    /// <exception cref="RpcException">The request is malformed, or asks for what the driver cannot give.</exception>
    public VolumeOrder(CreateVolumeRequest request, CsiOptions options, Action<string>? warn = null)
    {
        (_request, _options) = (request, options);
        string name = StoredNames.OfVolume(request.Name);
        Uses =
            request.VolumeCapabilities.Count > 0
                ? [.. request.VolumeCapabilities.Select(VolumeAccess.Of)]
                : throw CsiErrors.Invalid("volume_capabilities is missing");
        Class = ClassParameters.Parse(request.Parameters, options);
        if (NeedsShare && (VolumeAccess.WhyNotAll(Uses, isShare: true) ?? WhyNoShare) is { } reason)
        {
            throw CsiErrors.Invalid(reason);
        }

        _keep = Class.ReadKeep(warn);
        Name = Class.Place.Name(name);
        var mutable = MutableParameters.Parse(request.MutableParameters, warn);
        Mutable = mutable with { Tier = mutable.Tier ?? Class.Tier };
        Range = SizeRange.Of(request.CapacityRange);
        switch (request.VolumeContentSource)
        {
            case { Snapshot.SnapshotId: var text }:
                SourceSnapshot = SnapshotId.TryParse(text)
                    ?? throw CsiErrors.NotFound($"there is no snapshot {CsiErrors.Quote(text)}");
                break;
            case { Volume.VolumeId: var text }:
                SourceVolume = VolumeId.Parse(text);
                break;
            case not null:
                throw CsiErrors.Invalid("volume_content_source names neither a snapshot nor a volume");
        }

        if (request.AccessibilityRequirements?.Requisite is [_, ..] wanted && !wanted.Any(one => Reaches(one, options)))
        {
            throw CsiErrors.Of(
                StatusCode.ResourceExhausted,
                "the volume is wanted where no node reaches the cluster; nodes that do have "
                    + string.Join(", ", options.Topology.Select(segment => $"{segment.Key}={segment.Value}"))
            );
        }
    }

    public VolumeName Name { get; }

    public IReadOnlyList<VolumeAccess> Uses { get; }

    public ClassParameters Class { get; }

    public MutableParameters Mutable { get; }

    public SizeRange Range { get; }

    public SnapshotId? SourceSnapshot { get; }

    public VolumeId? SourceVolume { get; }

    public bool HasSource => SourceSnapshot is not null || SourceVolume is not null;

    /// <summary>Only a share will do. A clone of a share is one too, whatever this says.</summary>
    public bool NeedsShare => Uses.Any(use => use.NeedsShare);

    /// <summary>Why the class can make no share; null if it can.</summary>
    public string? WhyNoShare =>
        Class.IsEncrypted
            ? "an encrypted class cannot make a share for ReadWriteMany, because the gateways serve shares and do "
                + "not get the class's passphrase: choose a class without encryption"
            : null;

    /// <summary>Is the same for requests that the same volume satisfies, if its size does.</summary>
    public string Fingerprint =>
        StoredNames.Hash(
            string.Join(
                '\n',
                [
                    $"{SourceSnapshot} {SourceVolume} {Class.IsEncrypted} {FileSystem} {Mutable.Tier} {KeepSeconds}",
                    Mutable.Qos?.ToByteString().ToBase64() ?? "",
                ]
            )
        );

    /// <summary>The passphrase of an encrypted class.</summary>
    /// <exception cref="RpcException">The secret has none.</exception>
    public ByteString Passphrase =>
        _request.Secrets.TryGetValue(CsiKeys.Passphrase, out string? text) && text.Length > 0
            ? ByteString.CopyFromUtf8(text)
            : throw CsiErrors.Invalid(
                $"an encrypted class needs a secret with the key '{CsiKeys.Passphrase}': name it with "
                    + $"{ClassParameters.OfKubernetes}provisioner-secret-name and -namespace"
            );

    /// <summary>The file system that is asked for; null for a raw device, a share, and the node's choice.</summary>
    public string? FileSystem =>
        !NeedsShare && Uses.FirstOrDefault(use => !use.IsBlock) is { } mounted
            ? mounted.FileSystem ?? Class.FileSystem
            : null;

    private string? KeepSeconds => _keep?.TotalSeconds.ToString("0", CultureInfo.InvariantCulture);

    /// <summary>Whether nodes of a topology may reach the cluster: none of its segments says otherwise.</summary>
    public static bool Reaches(Topology topology, CsiOptions options) =>
        topology.Segments.All(segment =>
            options.Topology.GetValueOrDefault(segment.Key, segment.Value) == segment.Value
        );

    /// <summary>The notes that the volume has from its first moment.</summary>
    public Dictionary<string, string> NotesFor(long size, string? fileSystem)
    {
        (string Key, string? Value)[] notes =
        [
            (VolumeNotes.Driver, _options.DriverName),
            (VolumeNotes.Request, Fingerprint),
            (VolumeNotes.Unfinished, HasSource || NeedsShare || !Mutable.IsEmpty ? $"{size}" : null),
            (VolumeNotes.FileSystem, fileSystem),
            (VolumeNotes.Keep, KeepSeconds),
            (VolumeNotes.SourceSnapshot, SourceSnapshot?.ToString()),
            (VolumeNotes.SourceVolume, SourceVolume?.ToString()),
            (VolumeNotes.ClaimName, _request.Parameters.GetValueOrDefault(ClassParameters.OfKubernetes + "pvc/name")),
            (
                VolumeNotes.ClaimNamespace,
                _request.Parameters.GetValueOrDefault(ClassParameters.OfKubernetes + "pvc/namespace")
            ),
        ];
        return notes.Where(note => note.Value is not null).ToDictionary(note => note.Key, note => note.Value!);
    }
}
