using System.Runtime.InteropServices;

namespace Storage.Nvme;

/// <summary>A submission queue entry. The meaning of the numbered double words depends on the opcode.</summary>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public record struct NvmeCommand
{
    /// <summary>Bytes of this structure.</summary>
    public const int Size = 64;

    /// <summary>PSDT in <see cref="Flags"/>: the data is described by a scatter-gather list, as on all
    /// fabrics.</summary>
    public const byte UsesSgl = 0x40;

    /// <summary>FUSE in <see cref="Flags"/>: the first of two fused commands.</summary>
    public const byte FusedFirst = 1;

    /// <summary>FUSE in <see cref="Flags"/>: the second of two fused commands.</summary>
    public const byte FusedSecond = 2;

    /// <summary><see cref="DataType"/>: the data is in the command's capsule.</summary>
    public const byte DataInCapsule = 0x01;

    /// <summary><see cref="DataType"/>: the data moves in PDUs of its own.</summary>
    public const byte DataInTransport = 0x5A;

    /// <summary>The opcode of all <see cref="FabricsCommand"/>s, on any queue.</summary>
    public const byte FabricsOpcode = 0x7F;

    /// <summary>An <see cref="AdminOpcode"/>, an <see cref="IoOpcode"/> or <see cref="FabricsOpcode"/>.</summary>
    public byte Opcode { get; set; }

    /// <summary>PSDT and FUSE.</summary>
    public byte Flags { get; set; }

    /// <summary>CID: unique among the commands under way on a queue.</summary>
    public ushort Id { get; set; }

    /// <summary>NSID; in a fabrics command, the low byte is the <see cref="FabricsCommand"/>.</summary>
    public uint Namespace { get; set; }

    /// <summary>CDW2 and CDW3.</summary>
    public ulong Dwords2And3 { get; set; }

    /// <summary>MPTR, which fabrics do not use.</summary>
    public ulong Metadata { get; set; }

    /// <summary>For data in the capsule, its offset there.</summary>
    public ulong DataAddress { get; set; }

    /// <summary>Bytes of data, in either direction.</summary>
    public uint DataLength { get; set; }

    private uint _dataTypeWord;

    /// <summary>CDW10.</summary>
    public uint Dword10 { get; set; }

    /// <summary>CDW11.</summary>
    public uint Dword11 { get; set; }

    /// <summary>CDW12.</summary>
    public uint Dword12 { get; set; }

    /// <summary>CDW13.</summary>
    public uint Dword13 { get; set; }

    /// <summary>CDW14.</summary>
    public uint Dword14 { get; set; }

    /// <summary>CDW15.</summary>
    public uint Dword15 { get; set; }

    /// <summary><see cref="DataInCapsule"/> or <see cref="DataInTransport"/>.</summary>
    public byte DataType
    {
        readonly get => (byte)(_dataTypeWord >> 24);
        set => _dataTypeWord = (uint)value << 24;
    }

    /// <summary>SLBA of an I/O command, which is CDW10 and CDW11.</summary>
    public ulong FirstBlock
    {
        readonly get => Dword10 | ((ulong)Dword11 << 32);
        set => (Dword10, Dword11) = ((uint)value, (uint)(value >> 32));
    }

    /// <summary>The blocks of an I/O command, 1 to 65536. The low half of CDW12 holds one less.</summary>
    public readonly int BlockCount => (ushort)Dword12 + 1;

    /// <summary>0, <see cref="FusedFirst"/>, <see cref="FusedSecond"/>, or the reserved value 3.</summary>
    public readonly int Fuse => Flags & 3;

    /// <summary>Whether this is a <see cref="FabricsCommand"/>.</summary>
    public readonly bool IsFabrics => Opcode == FabricsOpcode;

    /// <summary>FCTYPE, if <see cref="IsFabrics"/>.</summary>
    public readonly FabricsCommand FabricsType => (FabricsCommand)Namespace;

    /// <summary>Whether the data, if there is any, goes from the host to the controller. The two low bits of every
    /// opcode tell the direction.</summary>
    public readonly bool SendsData => ((IsFabrics ? Namespace : Opcode) & 3) == 1;
}

/// <summary>A completion queue entry.</summary>
/// <param name="Result">The command's own result, DW0 and DW1.</param>
/// <param name="QueueHead">SQHD: how far the controller has consumed the submission queue.</param>
/// <param name="QueueId">SQID.</param>
/// <param name="CommandId">CID.</param>
/// <param name="StatusField">The status, shifted left by one bit, with its flags.</param>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public readonly record struct NvmeCompletion(
    ulong Result,
    ushort QueueHead,
    ushort QueueId,
    ushort CommandId,
    ushort StatusField
)
{
    /// <summary>Bytes of this structure.</summary>
    public const int Size = 16;

    /// <summary>DNR in <see cref="StatusField"/>: the same command would fail again, on any path.</summary>
    public const ushort DoNotRetry = 0x8000;

    /// <summary>The status without its flags.</summary>
    public NvmeStatus Status => (NvmeStatus)((StatusField >> 1) & 0x7FF);

    /// <summary>Whether the host may send the command again.</summary>
    public bool MayRetry => (StatusField & DoNotRetry) == 0;
}
