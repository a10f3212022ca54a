using System.Runtime.InteropServices;

namespace Storage.Ublk;

/// <summary>The commands of Linux's ublk driver, encoded as ioctl numbers (linux/ublk_cmd.h).</summary>
internal enum UblkCommand : uint
{
    GetDeviceInfo = 0x8020_7502, // UBLK_U_CMD_GET_DEV_INFO
    AddDevice = 0xC020_7504, // UBLK_U_CMD_ADD_DEV
    DeleteDevice = 0xC020_7505, // UBLK_U_CMD_DEL_DEV
    StartDevice = 0xC020_7506, // UBLK_U_CMD_START_DEV
    StopDevice = 0xC020_7507, // UBLK_U_CMD_STOP_DEV
    SetParameters = 0xC020_7508, // UBLK_U_CMD_SET_PARAMS
    StartRecovery = 0xC020_7510, // UBLK_U_CMD_START_USER_RECOVERY
    EndRecovery = 0xC020_7511, // UBLK_U_CMD_END_USER_RECOVERY
    GetFeatures = 0x8020_7513, // UBLK_U_CMD_GET_FEATURES
    UpdateSize = 0xC020_7515, // UBLK_U_CMD_UPDATE_SIZE
    Fetch = 0xC010_7520, // UBLK_U_IO_FETCH_REQ
    CommitAndFetch = 0xC010_7521, // UBLK_U_IO_COMMIT_AND_FETCH_REQ
    GetData = 0xC010_7522, // UBLK_U_IO_NEED_GET_DATA
}

/// <summary>What the driver can do, or what a device was created with.</summary>
[Flags]
internal enum UblkFeatures : ulong
{
    None = 0,
    GetData = 1 << 2, // UBLK_F_NEED_GET_DATA
    Recovery = 1 << 3, // UBLK_F_USER_RECOVERY
    Reissue = 1 << 4, // UBLK_F_USER_RECOVERY_REISSUE
    UpdateSize = 1 << 10, // UBLK_F_UPDATE_SIZE, Linux 6.16
    Required = GetData | Recovery | Reissue,
}

internal enum UblkState : ushort
{
    Dead = 0, // UBLK_S_DEV_DEAD: there is no disk
    Live = 1, // UBLK_S_DEV_LIVE
    Quiesced = 2, // UBLK_S_DEV_QUIESCED: requests wait for a new server
}

internal enum UblkOperation : byte
{
    Read = 0, // UBLK_IO_OP_READ
    Write = 1, // UBLK_IO_OP_WRITE
    Flush = 2, // UBLK_IO_OP_FLUSH
    Discard = 3, // UBLK_IO_OP_DISCARD
    WriteZeroes = 5, // UBLK_IO_OP_WRITE_ZEROES
}

/// <summary>A request as the driver describes it (struct ublksrv_io_desc).</summary>
/// <param name="OperationAndFlags">The operation in the low byte, and flags above it.</param>
/// <param name="Sectors">Its length in units of 512 bytes.</param>
/// <param name="FirstSector">Its offset in units of 512 bytes.</param>
[StructLayout(LayoutKind.Sequential, Size = 24)]
internal readonly record struct UblkDescriptor(uint OperationAndFlags, uint Sectors, ulong FirstSector)
{
    public const int SectorShift = 9;
    public const uint ForceUnitAccess = 1 << 13; // UBLK_IO_F_FUA
    public const uint NoUnmap = 1 << 15; // UBLK_IO_F_NOUNMAP

    public UblkOperation Operation => (UblkOperation)(OperationAndFlags & 0xFF);

    public long Offset => (long)FirstSector << SectorShift;

    public long Length => (long)Sectors << SectorShift;

    public bool Has(uint flag) => (OperationAndFlags & flag) != 0;
}

/// <summary>The argument of a command to a queue (struct ublksrv_io_cmd).</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct UblkIoArgument(ushort Queue, ushort Tag, int Result, nint Address);

/// <summary>The argument of a command to /dev/ublk-control (struct ublksrv_ctrl_cmd).</summary>
[StructLayout(LayoutKind.Sequential, Size = 32)]
internal readonly record struct UblkControlArgument(int Device, ushort Queue, ushort Length, nint Address, long Data);

/// <summary>A device as the driver knows it (struct ublksrv_ctrl_dev_info).</summary>
[StructLayout(LayoutKind.Explicit, Size = 64)]
internal struct UblkDeviceInfo
{
    [FieldOffset(0)]
    public ushort Queues;

    [FieldOffset(2)]
    public ushort Depth;

    [FieldOffset(4)]
    public UblkState State;

    [FieldOffset(8)]
    public int LongestTransfer;

    [FieldOffset(12)]
    public int Number;

    [FieldOffset(24)]
    public UblkFeatures Features;

    /// <summary>A number that the driver keeps for the server (ublksrv_flags).</summary>
    [FieldOffset(32)]
    public ulong Cookie;
}

/// <summary>The limits of a disk (struct ublk_params, with its parts for basics and for discards).</summary>
[StructLayout(LayoutKind.Explicit, Size = 64)]
internal struct UblkParameters
{
    public const uint BasicAndDiscard = 3; // UBLK_PARAM_TYPE_BASIC | UBLK_PARAM_TYPE_DISCARD
    public const uint ReadOnly = 1; // UBLK_ATTR_READ_ONLY

    [FieldOffset(0)]
    public uint Length;

    [FieldOffset(4)]
    public uint Types;

    [FieldOffset(8)]
    public uint Attributes;

    [FieldOffset(12)]
    public byte LogicalBlockShift;

    [FieldOffset(13)]
    public byte PhysicalBlockShift;

    [FieldOffset(14)]
    public byte OptimalTransferShift;

    [FieldOffset(15)]
    public byte SmallestTransferShift;

    [FieldOffset(16)]
    public uint MostSectors;

    [FieldOffset(24)]
    public long Sectors;

    [FieldOffset(44)]
    public uint DiscardGranularity;

    [FieldOffset(48)]
    public uint MostDiscardSectors;

    [FieldOffset(52)]
    public uint MostZeroSectors;

    [FieldOffset(56)]
    public ushort MostDiscardSegments;
}
