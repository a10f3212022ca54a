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

    /// <summary>Several nodes write files, which only a share allows.</summary>
    public bool NeedsShare => !IsBlock && Mode == Mode.MultiNodeMultiWriter;

    /// <summary>Says why a disk or a share cannot be used in this way; null if it can. Kubernetes names ext4 for every
    /// claim, so the file system does not count for a share.</summary>
    public string? WhyNotOf(bool isShare) =>
        !isShare
            ? (
                NeedsShare
                    ? "ext4 and XFS cannot be shared by nodes while one writes: ReadWriteMany needs a share, "
                        + "which is a new claim or a clone of a share, or else volumeMode: Block"
                    : null
            )
        : IsBlock ? "a share is no raw device: choose volumeMode: Filesystem"
        : !IsShared ? "a share cannot be kept to one node: choose ReadWriteMany or ReadOnlyMany"
        : null;

    /// <summary>Says why a volume cannot be used in all of some ways; null if it can. A claim for a share may list
    /// ReadWriteOnce beside a mode for many nodes, which is then the one that it is published with.</summary>
    public static string? WhyNotAll(IReadOnlyList<VolumeAccess> uses, bool isShare) =>
        uses.Where(use => !isShare || use.IsBlock || !uses.Any(other => other.IsShared))
            .Select(use => use.WhyNotOf(isShare))
            .FirstOrDefault(reason => reason is not null);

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
            { Mount: not null, AccessMode.Mode: Mode.MultiNodeSingleWriter } =>
                "a file system cannot have one writer and readers on other nodes: choose ReadWriteMany",
            _ => null,
        };
}
