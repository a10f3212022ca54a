using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Iscsi;

/// <summary>The kinds of PDU (RFC 7143 §11.2.1.2). Targets send those from 0x20 on.</summary>
internal enum Opcode : byte
{
    NopOut = 0x00,
    Command = 0x01,
    TaskManagement = 0x02,
    Login = 0x03,
    Text = 0x04,
    DataOut = 0x05,
    Logout = 0x06,
    Snack = 0x10,
    NopIn = 0x20,
    Response = 0x21,
    TaskManagementResponse = 0x22,
    LoginResponse = 0x23,
    TextResponse = 0x24,
    DataIn = 0x25,
    LogoutResponse = 0x26,
    ReadyToTransfer = 0x31,
    Reject = 0x3F,
}

/// <summary>Why a PDU is rejected (RFC 7143 §11.17.1).</summary>
internal enum RejectReason : byte
{
    ProtocolError = 0x04,
    TooManyImmediateCommands = 0x06,
    InvalidField = 0x09,
    OutOfResources = 0x0A,
}

/// <summary>The host has broken the protocol. At ErrorRecoveryLevel 0 that ends its connection.</summary>
internal sealed class IscsiProtocolException(string message) : Exception(message);

/// <summary>
/// The basic header segment of a PDU. Fields that only one kind has are reached by their offsets.
/// <code>
///  0  I, opcode | F, flags | 2 bytes by kind
///  4  length of additional headers / 4 | data length (3 bytes)
///  8  LUN (8 bytes)
/// 16  initiator task tag
/// 20  target transfer tag, or expected length
/// 24  CmdSN or StatSN
/// 28  ExpStatSN or ExpCmdSN
/// 32  MaxCmdSN, or the start of the CDB
/// 36  DataSN or R2TSN        40  buffer offset        44  residual or desired length
/// </code>
/// </summary>
internal readonly ref struct PduHeader(Span<byte> bytes)
{
    public const int Length = 48;
    public const uint NoTag = uint.MaxValue;
    public const byte Final = 0x80;

    /// <summary>In login and text PDUs: the text goes on in the next one.</summary>
    public const byte Continues = 0x40;

    public Span<byte> Bytes { get; } = bytes;

    public Opcode Opcode => (Opcode)(Bytes[0] & 0x3F);

    public bool IsImmediate => (Bytes[0] & 0x40) != 0;

    /// <summary>Whether this is a request that uses up a CmdSN.</summary>
    public bool IsNumbered =>
        !IsImmediate
        && Opcode is Opcode.NopOut or Opcode.Command or Opcode.TaskManagement or Opcode.Text or Opcode.Logout;

    public byte Flags => Bytes[1];

    public bool IsFinal => (Flags & Final) != 0;

    public int DataLength => (int)(this[4] & 0xFF_FFFF);

    public ulong Lun
    {
        get => ReadUInt64BigEndian(Bytes[8..]);
        set => WriteUInt64BigEndian(Bytes[8..], value);
    }

    public uint TaskTag => this[16];

    public uint TransferTag
    {
        get => this[20];
        set => this[20] = value;
    }

    public uint CmdSN => this[24];

    public uint DataSN
    {
        get => this[36];
        set => this[36] = value;
    }

    public uint BufferOffset
    {
        get => this[40];
        set => this[40] = value;
    }

    /// <summary>The 32 bits at an offset.</summary>
    public uint this[int offset]
    {
        get => ReadUInt32BigEndian(Bytes[offset..]);
        set => WriteUInt32BigEndian(Bytes[offset..], value);
    }
}
