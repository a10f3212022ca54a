using System.Buffers.Binary;
using Storage.Block;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>What a look at a volume's header object showed of those who use the volume.</summary>
/// <param name="Lock">Who holds the exclusive lock.</param>
/// <param name="IsWanted">Whether somebody else wants it.</param>
/// <param name="Openers">Who has the volume open.</param>
/// <param name="Maintenance">The lock's owner if that is a command that changes the volume as a whole; else 0. Nobody
/// opens the volume meanwhile.</param>
internal sealed record VolumeHead(VolumeLockRecord? Lock, bool IsWanted, VolumeOpeners Openers, ulong Maintenance)
{
    /// <summary>Attribute with <see cref="Maintenance"/>, u64; missing while no command holds the lock.</summary>
    public const string MaintenanceAttribute = "maintenance";

    /// <summary>Attribute with <see cref="CommandStamp"/>, u64.</summary>
    public const string StampAttribute = "command_stamp";

    /// <summary>The number of the last command that has relied on <see cref="Openers"/>, for
    /// <see cref="CommandWatch"/>; 0 for none.</summary>
    public ulong CommandStamp { get; private init; }

    /// <summary>The session whose <see cref="UnflushedMark"/> stands; 0 for none.</summary>
    public ulong UnflushedBy { get; private init; }

    /// <summary>The attribute of <see cref="SilentOpeners"/>; null if it has none.</summary>
    public byte[]? PackedPassedOver { get; private init; }

    /// <inheritdoc cref="VolumeInfo.Voucher"/>
    public ulong Voucher { get; private init; }

    public MirrorMark Mirror { get; private init; }

    /// <summary>Who may open the volume.</summary>
    public VolumeAttachments Attachments { get; private init; } = VolumeAttachments.None;

    /// <summary>What is exported by iSCSI or NVMe.</summary>
    public TargetMarks Targets { get; private init; } = TargetMarks.None;

    /// <summary>The command that changes the volume's passphrases (<see cref="KeySlotLock"/>); null if none
    /// does.</summary>
    public VolumeLockRecord? KeyLock { get; private init; }

    /// <summary>Adds a new <see cref="CommandStamp"/> to a change of the header.</summary>
    public static void Stamp(ObjectOperation change, ClusterMap? map, ulong number)
    {
        // Older OSDs would refuse the attribute to tenants.
        if (map?.Level >= FormatLevel.SickDisks)
        {
            change.AddAttribute(OperationCode.SetAttribute, StampAttribute, HeaderNumber.Encode(number));
        }
    }

    public static VolumeHead Decode(VolumeName volume, IReadOnlyDictionary<string, byte[]> attributes) =>
        new(
            VolumeLockRecord.Decode(volume, attributes.GetValueOrDefault(VolumeLockRecord.Attribute)),
            attributes.ContainsKey(VolumeLockRecord.WantedAttribute),
            VolumeOpeners.Decode(volume, attributes.GetValueOrDefault(VolumeOpeners.Attribute)),
            attributes.TryGetValue(MaintenanceAttribute, out byte[]? owner) && owner.Length == sizeof(ulong)
                ? BinaryPrimitives.ReadUInt64LittleEndian(owner)
                : 0
        )
        {
            CommandStamp = HeaderNumber.Decode(attributes.GetValueOrDefault(StampAttribute)),
            UnflushedBy = HeaderNumber.Decode(attributes.GetValueOrDefault(UnflushedMark.Attribute)),
            PackedPassedOver = attributes.GetValueOrDefault(SilentOpeners.Attribute),
            Voucher = HeaderNumber.Decode(attributes.GetValueOrDefault(SecondPlace.VouchedAttribute)),
            Mirror = MirrorMark.Decode(attributes),
            Attachments = VolumeAttachments.Decode(volume, attributes.GetValueOrDefault(VolumeAttachments.Attribute)),
            Targets = TargetMarks.Decode(volume, attributes.GetValueOrDefault(TargetMarks.Attribute)),
            KeyLock = VolumeLockRecord.Decode(volume, attributes.GetValueOrDefault(KeySlotLock.Attribute)),
        };
}
