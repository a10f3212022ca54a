using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>How a command has ended (SAM-5 §5.3).</summary>
public enum ScsiStatus : byte
{
    /// <summary>It is done.</summary>
    Good = 0x00,

    /// <summary>It has failed, and the sense data say why.</summary>
    CheckCondition = 0x02,

    /// <summary>The host is to send it again later.</summary>
    Busy = 0x08,

    /// <summary>A reservation keeps this host out.</summary>
    ReservationConflict = 0x18,

    /// <summary>There is no room for it while the host's other commands are under way.</summary>
    TaskSetFull = 0x28,

    /// <summary>Another host has aborted it.</summary>
    TaskAborted = 0x40,
}

/// <summary>Why a command has failed (SPC-4 §4.5). The default value says that nothing is wrong.</summary>
/// <param name="Key">The sense key.</param>
/// <param name="Code">The additional sense code in the high byte, and its qualifier in the low byte.</param>
/// <param name="Information">The INFORMATION field, if the error has one.</param>
/// <param name="CdbByte">The byte of the CDB that is wrong, if the error names one.</param>
public readonly record struct Sense(byte Key, ushort Code, uint? Information = null, byte? CdbByte = null)
{
    /// <summary>Bytes that <see cref="Write"/> needs at most.</summary>
    public const int LongestBytes = 28;

    private const byte MediumError = 3,
        IllegalRequest = 5,
        UnitAttention = 6,
        DataProtect = 7,
        CopyAborted = 0xA,
        AbortedCommand = 0xB,
        MiscompareKey = 0xE;

    /// <summary>Nothing is wrong.</summary>
    public bool IsNone => Key == 0;

    /// <summary>The transport's fields do not fit the command.</summary>
    public static Sense InvalidInformationUnit => new(IllegalRequest, 0x0E03);

    /// <summary>The transport has lost some of the command's data. The host may send the command again.</summary>
    public static Sense DataLost => new(AbortedCommand, 0x4705);

    internal static Sense WriteError => new(MediumError, 0x0C00);
    internal static Sense ReadError => new(MediumError, 0x1100);
    internal static Sense ParameterListLength => new(IllegalRequest, 0x1A00);
    internal static Sense InvalidOperation => new(IllegalRequest, 0x2000);
    internal static Sense OutOfRange => new(IllegalRequest, 0x2100);
    internal static Sense InvalidField => new(IllegalRequest, 0x2400);
    internal static Sense NoSuchUnit => new(IllegalRequest, 0x2500);
    internal static Sense InvalidParameter => new(IllegalRequest, 0x2600);
    internal static Sense InvalidRelease => new(IllegalRequest, 0x2604);
    internal static Sense TooManyCopyTargets => new(IllegalRequest, 0x2606);
    internal static Sense UnsupportedCopyTarget => new(IllegalRequest, 0x2607);
    internal static Sense TooManySegments => new(IllegalRequest, 0x2608);
    internal static Sense UnsupportedSegment => new(IllegalRequest, 0x2609);
    internal static Sense SavingNotSupported => new(IllegalRequest, 0x3900);
    internal static Sense InvalidTaskAttribute => new(IllegalRequest, 0x4900);
    internal static Sense TooManyRegistrations => new(IllegalRequest, 0x5504);
    internal static Sense PowerOnOrReset => new(UnitAttention, 0x2900);
    internal static Sense UnitWasReset => new(UnitAttention, 0x2903);
    internal static Sense ReservationsPreempted => new(UnitAttention, 0x2A03);
    internal static Sense ReservationsReleased => new(UnitAttention, 0x2A04);
    internal static Sense RegistrationsPreempted => new(UnitAttention, 0x2A05);
    internal static Sense PathsChanged => new(UnitAttention, 0x2A06);
    internal static Sense CapacityChanged => new(UnitAttention, 0x2A09);
    internal static Sense WriteProtected => new(DataProtect, 0x2700);
    internal static Sense SoftwareWriteProtected => new(DataProtect, 0x2702);
    internal static Sense NoSpace => new(DataProtect, 0x2707);
    internal static Sense CopyOutOfRange => new(CopyAborted, 0x0000);
    internal static Sense CopyTargetUnknown => new(CopyAborted, 0x0804);
    internal static Sense CopyTargetUnreachable => new(CopyAborted, 0x0D02);

    /// <summary>The field that begins at this byte of the CDB is invalid.</summary>
    internal static Sense InvalidFieldAt(byte cdbByte) => InvalidField with { CdbByte = cdbByte };

    /// <summary>The data differ, first at this byte of what the host has sent.</summary>
    internal static Sense Miscompare(int offset) => new(MiscompareKey, 0x1D00, (uint)offset);

    /// <summary>Writes the sense data.</summary>
    /// <param name="to">At least <see cref="LongestBytes"/>.</param>
    /// <param name="asDescriptors">Chooses the descriptor format instead of the fixed one.</param>
    /// <returns>The bytes written.</returns>
    public int Write(Span<byte> to, bool asDescriptors)
    {
        to[..LongestBytes].Clear();
        if (!asDescriptors)
        {
            (to[0], to[2], to[7]) = (Information is null ? (byte)0x70 : (byte)0xF0, Key, 10);
            WriteUInt32BigEndian(to[3..], Information ?? 0);
            WriteUInt16BigEndian(to[12..], Code);
            WriteFieldPointer(to[15..]);
            return 18;
        }

        (to[0], to[1]) = (0x72, Key);
        WriteUInt16BigEndian(to[2..], Code);
        if (Information is { } information)
        {
            (to[7], to[9], to[10]) = (12, 10, 0x80);
            WriteUInt64BigEndian(to[12..], information);
        }

        if (CdbByte is not null)
        {
            Span<byte> descriptor = to[(8 + to[7])..];
            (descriptor[0], descriptor[1]) = (2, 6);
            WriteFieldPointer(descriptor[4..]);
            to[7] += 8;
        }

        return 8 + to[7];
    }

    private void WriteFieldPointer(Span<byte> to)
    {
        if (CdbByte is { } index)
        {
            (to[0], to[2]) = (0xC0, index); // SKSV, and C/D for "in the CDB"
        }
    }
}
