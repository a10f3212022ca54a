using System.Runtime.InteropServices;

namespace Storage.Nvme;

/// <summary>The kinds of PDU (protocol data unit) of NVMe/TCP. H2C is host to controller, C2H the other way.</summary>
#pragma warning disable CA1028, CA1711 // the widths and names of the wire
public enum PduType : byte
{
    /// <summary>ICReq: the host's first PDU.</summary>
    InitializeRequest = 0x00,

    /// <summary>ICResp: its answer.</summary>
    InitializeResponse = 0x01,

    /// <summary>H2CTermReq: the host has found a fatal error.</summary>
    HostTermination = 0x02,

    /// <summary>C2HTermReq: the controller has found a fatal error.</summary>
    ControllerTermination = 0x03,

    /// <summary>CapsuleCmd: an <see cref="NvmeCommand"/>, perhaps with its data.</summary>
    Command = 0x04,

    /// <summary>CapsuleResp: an <see cref="NvmeCompletion"/>.</summary>
    Response = 0x05,

    /// <summary>H2CData: data that the controller has asked for.</summary>
    HostData = 0x06,

    /// <summary>C2HData: data that a command brings.</summary>
    ControllerData = 0x07,

    /// <summary>R2T: the controller asks for a command's data.</summary>
    ReadyToTransfer = 0x09,
}

/// <summary>The flags of a PDU.</summary>
[Flags]
public enum PduFlags : byte
{
    /// <summary>No flag.</summary>
    None = 0,

    /// <summary>HDGSTF: a CRC-32C follows the header.</summary>
    HeaderDigest = 1,

    /// <summary>DDGSTF: a CRC-32C follows the data.</summary>
    DataDigest = 2,

    /// <summary>LAST_PDU: the last data PDU of a transfer.</summary>
    Last = 4,

    /// <summary>SUCCESS: the command has succeeded, and no response follows.</summary>
    Success = 8,
}

/// <summary>FES: why a connection is terminated.</summary>
public enum FatalError : ushort
{
    /// <summary>No error.</summary>
    None = 0,

    /// <summary>A field of the header is invalid; the information is its offset.</summary>
    InvalidHeaderField = 1,

    /// <summary>The PDU does not belong here.</summary>
    SequenceError = 2,

    /// <summary>The header does not match its digest; the information is that digest.</summary>
    HeaderDigestError = 3,

    /// <summary>The data lies outside of what was asked for.</summary>
    DataOutOfRange = 4,

    /// <summary>The PDU has more data than was agreed.</summary>
    DataLimitExceeded = 5,

    /// <summary>A field has a value that is not supported; the information is its offset.</summary>
    UnsupportedParameter = 6,
}
#pragma warning restore CA1028, CA1711

/// <summary>
/// The eight bytes that begin every PDU. This and the other wire structures are little-endian, as all supported
/// processors are, and are read and written with <see cref="MemoryMarshal"/>. A whole PDU is:
/// <code>header (HLEN) | header digest | padding | data (from PDO) | data digest     = PLEN bytes</code>
/// </summary>
/// <param name="Type">The kind of PDU.</param>
/// <param name="Flags">Its flags.</param>
/// <param name="HeaderLength">HLEN: bytes of the header, without its digest.</param>
/// <param name="DataOffset">PDO: where the data begins; 0 without data.</param>
/// <param name="Length">PLEN: bytes of the whole PDU.</param>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public readonly record struct PduHeader(PduType Type, PduFlags Flags, byte HeaderLength, byte DataOffset, uint Length)
{
    /// <summary>Bytes of this structure.</summary>
    public const int Size = 8;

    /// <summary>Bytes of a header digest or a data digest.</summary>
    public const int DigestSize = 4;

    /// <summary>The header length that a kind of PDU has; 0 for an unknown kind.</summary>
    public static int HeaderLengthOf(PduType type) =>
        type switch
        {
            PduType.InitializeRequest or PduType.InitializeResponse => 128,
            PduType.Command => Size + NvmeCommand.Size,
            <= PduType.ControllerData or PduType.ReadyToTransfer => 24,
            _ => 0,
        };
}

/// <summary>What follows the <see cref="PduHeader"/> of ICReq and ICResp; the rest of their 128 bytes is
/// zero.</summary>
/// <param name="Version">PFV: 0.</param>
/// <param name="Alignment">HPDA or CPDA, 0 to 31: data for the sender begins at a multiple of 4 × (this + 1).</param>
/// <param name="Digests">DGST: the digests that the host asks for, or that the controller turns on.</param>
/// <param name="Limit">From the host MAXR2T, less one; from the controller MAXH2CDATA in bytes.</param>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public readonly record struct InitializeHeader(ushort Version, byte Alignment, PduFlags Digests, uint Limit);

/// <summary>What follows the <see cref="PduHeader"/> of H2CData, C2HData and R2T.</summary>
/// <param name="CommandId">CCCID: the command that the data belongs to.</param>
/// <param name="Tag">TTAG: chosen by the controller in R2T, and repeated in H2CData.</param>
/// <param name="Offset">Bytes from the start of the command's data.</param>
/// <param name="Length">Bytes of data.</param>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public readonly record struct TransferHeader(ushort CommandId, ushort Tag, uint Offset, uint Length);

/// <summary>What follows the <see cref="PduHeader"/> of a termination request, whose data is the offending
/// header.</summary>
/// <param name="Error">FES.</param>
/// <param name="Information">FEI.</param>
[StructLayout(LayoutKind.Sequential, Pack = 1)]
public readonly record struct TerminationHeader(FatalError Error, uint Information);
