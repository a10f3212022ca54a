using Google.Protobuf.Collections;

namespace Storage.Csi.Node;

/// <summary>How a volume is to be staged.</summary>
/// <param name="Volume">The volume.</param>
/// <param name="Path">The staging folder, resolved.</param>
/// <param name="Access">The capability, with the file system of the volume's context if it names none.</param>
/// <param name="Options">The mount flags. They are read-only if the device is.</param>
/// <param name="IsDeviceReadOnly">The access mode or the node's attachment allows no write.</param>
/// <param name="Passphrase">From the secrets; null if they have none.</param>
internal sealed record StageRequest(
    VolumeId Volume,
    string Path,
    VolumeAccess Access,
    MountOptions Options,
    bool IsDeviceReadOnly,
    byte[]? Passphrase
)
{
    /// <summary>The volume is a share.</summary>
    public bool IsShare { get; init; }

    /// <summary>Where the file system, or the node of a raw volume's device, is mounted.</summary>
    public string MountPoint => Access.IsBlock ? NodePaths.DeviceIn(Path) : Path;

    /// <summary>Reads the fields that NodeStageVolume and NodePublishVolume have in common.</summary>
    /// <exception cref="RpcException">One is missing or malformed, or asks for what the driver cannot do.</exception>
    public static StageRequest Parse(
        string volume,
        string path,
        VolumeCapability? capability,
        MapField<string, string> volumeContext,
        MapField<string, string> publishContext,
        MapField<string, string> secrets
    )
    {
        if (VolumeAccess.WhyUnsupported(capability) is { } reason)
        {
            throw CsiErrors.Precondition(reason);
        }

        var access = VolumeAccess.Of(capability);
        bool isShare =
            publishContext.GetValueOrDefault(CsiKeys.Share) == "true"
            || volumeContext.GetValueOrDefault(CsiKeys.Share) == "true";

        // The kubelet names only the first of a claim's access modes, which for a share may be one for a single node.
        if ((access.IsBlock || !isShare) && access.WhyNotOf(isShare) is { } misfit)
        {
            throw CsiErrors.Precondition(misfit);
        }

        if (
            !isShare
            && access is { IsBlock: false, FileSystem: null }
            && volumeContext.TryGetValue(CsiKeys.FileSystem, out string type)
        )
        {
            access = type is VolumeAccess.Ext4 or VolumeAccess.Xfs
                ? access with
                {
                    FileSystem = type,
                }
                : throw CsiErrors.Invalid($"{CsiKeys.FileSystem} {CsiErrors.Quote(type)} is neither ext4 nor xfs");
        }

        bool isReadOnly = access.IsReadOnly || publishContext.GetValueOrDefault(CsiKeys.ReadOnly) == "true";
        MountOptions options = MountOptions.Parse(capability!.Mount?.MountFlags ?? []).ReadOnlyIf(isReadOnly);
        byte[]? passphrase = secrets.GetValueOrDefault(CsiKeys.Passphrase) is { Length: > 0 } text
            ? System.Text.Encoding.UTF8.GetBytes(text)
            : null;
        return new(VolumeId.Parse(volume), path, access, options, isReadOnly, passphrase) { IsShare = isShare };
    }
}
