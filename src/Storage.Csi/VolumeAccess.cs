using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi;

/// <summary>A way to use a volume that this driver supports.</summary>
/// <param name="Mode">How many nodes use it, and whether they write.</param>
/// <param name="IsBlock">It is used as a raw device, without a file system.</param>
/// <param name="FileSystem"><see cref="Ext4"/> or <see cref="Xfs"/>; null if the caller names none.</param>
internal sealed record VolumeAccess(Mode Mode, bool IsBlock, string? FileSystem)
{
    public const string Ext4 = "ext4";
    public const string Xfs = "xfs";

    /// <summary>Nobody writes.</summary>
    public bool IsReadOnly => Mode is Mode.SingleNodeReaderOnly or Mode.MultiNodeReaderOnly;

    /// <summary>A second node may have the volume at the same time.</summary>
    public bool IsShared => Mode is Mode.MultiNodeReaderOnly or Mode.MultiNodeSingleWriter or Mode.MultiNodeMultiWriter;

    /// <summary>Reads a request's capability.</summary>
    /// <exception cref="RpcException">It is missing, incomplete or not supported.</exception>
    public static VolumeAccess Of(VolumeCapability? capability) =>
        WhyUnsupported(capability) is { } reason
            ? throw CsiErrors.Invalid(reason)
            : new(
                capability!.AccessMode.Mode,
                capability.Block is not null,
                capability.Mount?.FsType is { Length: > 0 } type ? type : null
            );

    /// <summary>Says why the driver does not support a capability; null if it does.</summary>
    /// <exception cref="RpcException">The capability is missing or incomplete.</exception>
    public static string? WhyUnsupported(VolumeCapability? capability) =>
        capability switch
        {
            null => throw CsiErrors.Invalid("volume_capability is missing"),
            { Block: null, Mount: null } => throw CsiErrors.Invalid("a volume capability needs 'block' or 'mount'"),
            { AccessMode: null or { Mode: Mode.Unknown } } => throw CsiErrors.Invalid(
                "a volume capability needs an access mode"
            ),
            { AccessMode.Mode: var mode } when !Enum.IsDefined(mode) => $"the access mode {mode} is not known",
            { Mount.FsType: not ("" or Ext4 or Xfs) } =>
                $"the file system {CsiErrors.Quote(capability.Mount.FsType)} is not supported: choose ext4 or xfs",
            { Mount: not null, AccessMode.Mode: Mode.MultiNodeSingleWriter or Mode.MultiNodeMultiWriter } =>
                "ext4 and XFS cannot be shared by nodes while one writes: choose ReadWriteOnce, or ReadWriteMany "
                    + "with volumeMode: Block",
            _ => null,
        };
}
