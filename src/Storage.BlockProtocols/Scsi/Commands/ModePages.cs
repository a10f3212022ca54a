using Storage.Gateway;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>The mode pages of one I_T nexus, with MODE SENSE and MODE SELECT (SPC-4 §7.5). A host can change two bits
/// of the Control page, D_SENSE and SWP. Nothing is saved.</summary>
internal sealed class ModePages
{
    private const byte Control = 0x0A,
        AllPages = 0x3F;
    private const byte DescriptorSense = 0x04, // in byte 2 of the Control page
        WriteProtect = 0x08; // in byte 4

    private static readonly byte[][] s_defaults =
    [
        [0x01, 10, .. new byte[10]], // Read-Write Error Recovery
        [0x08, 18, .. new byte[18]], // Caching: no write cache
        // A task set for each nexus, whose simple tasks may be reordered; TAS; BUSY may last without a limit.
        [Control, 10, 0x20, 0x10, 0, 0x40, 0, 0, 0xFF, 0xFF, 0, 0],
        [0x1C, 10, 0x08, .. new byte[9]], // Informational Exceptions: none are reported
    ];

    private enum Values
    {
        Current,
        Changeable,
        Default,
        Saved,
    }

    public bool UsesDescriptorSense { get; private set; }

    public bool IsWriteProtected { get; private set; }

    public static TargetOutcome Report(ScsiDisk disk, ScsiTask task)
    {
        bool isShort = task.Cdb[0] == 0x1A;
        (var values, int code) = ((Values)(task.Cdb[2] >> 6), task.Cdb[2] & 0x3F);
        byte[] pages =
        [
            .. s_defaults
                .Where(page => code == AllPages || code == page[0])
                .SelectMany(page => disk.Modes.Show(page, values)),
        ];
        if (values == Values.Saved || pages.Length == 0 || task.Cdb[3] is not (0 or 0xFF))
        {
            return task.Fail(values == Values.Saved ? Sense.SavingNotSupported : Sense.InvalidField);
        }

        var blocks = new ParameterWriter();
        bool hasDescriptor = (task.Cdb[1] & 0x08) == 0,
            isLong = hasDescriptor && !isShort && (task.Cdb[1] & 0x10) != 0;
        if (hasDescriptor)
        {
            blocks.Number(isLong ? 8 : 4, isLong ? disk.Blocks : Math.Min(disk.Blocks, uint.MaxValue));
            blocks.Number(isLong ? 8 : 4, disk.BlockSize);
        }

        int width = isShort ? 1 : 2;
        ParameterWriter content = new ParameterWriter()
            .Number(2, disk.Session.IsReadOnly || disk.Modes.IsWriteProtected ? 0x90 : 0x10) // WP and DPOFUA
            .Bytes(isShort ? [] : [isLong ? (byte)1 : (byte)0, 0])
            .Counted(width, blocks.Span)
            .Bytes(pages);
        return task.Reply(new ParameterWriter().Counted(width, content.Span).Span, LengthIn(task.Cdb));
    }

    public static Sense PrepareSelect(ScsiDisk disk, ScsiTask task) =>
        (task.Cdb[1] & 0x01) != 0 ? Sense.InvalidField : task.Expect(LengthIn(task.Cdb));

    public static TargetOutcome Select(ScsiDisk disk, ScsiTask task)
    {
        ReadOnlySpan<byte> list = task.Received.Span;
        int header = task.Cdb[0] == 0x15 ? 4 : 8;
        if (list.Length < header)
        {
            return task.Fail(list.IsEmpty ? default : Sense.ParameterListLength);
        }

        int end = header + (header == 4 ? list[3] : ReadUInt16BigEndian(list[6..]));
        return task.Fail(
            end > list.Length ? Sense.ParameterListLength
            : end > header && ReadUInt32BigEndian(list[(end - 4)..]) != disk.BlockSize ? Sense.InvalidParameter
            : disk.Modes.Change(list[end..])
        );
    }

    public void Reset() => (UsesDescriptorSense, IsWriteProtected) = (false, false);

    private static uint LengthIn(ReadOnlySpan<byte> cdb) => cdb[0] < 0x20 ? cdb[4] : ReadUInt16BigEndian(cdb[7..]);

    private byte[] Show(byte[] defaults, Values values)
    {
        bool isMask = values == Values.Changeable;
        byte[] page = isMask ? [defaults[0], defaults[1], .. new byte[defaults[1]]] : [.. defaults];
        if (page[0] == Control && values != Values.Default)
        {
            page[2] |= isMask || UsesDescriptorSense ? DescriptorSense : (byte)0;
            page[4] |= isMask || IsWriteProtected ? WriteProtect : (byte)0;
        }

        return page;
    }

    // Nothing changes unless all pages are right.
    private Sense Change(ReadOnlySpan<byte> pages)
    {
        (bool usesDescriptors, bool isProtected) = (UsesDescriptorSense, IsWriteProtected);
        while (!pages.IsEmpty)
        {
            if (pages.Length < 2 || pages.Length < 2 + pages[1])
            {
                return Sense.ParameterListLength;
            }

            byte[] page = pages[..(2 + pages[1])].ToArray();
            pages = pages[page.Length..];
            page[0] &= 0x7F; // PS has no meaning here
            if (page is [Control, 10, ..])
            {
                (usesDescriptors, isProtected) = ((page[2] & DescriptorSense) != 0, (page[4] & WriteProtect) != 0);
                (page[2], page[4]) = ((byte)(page[2] & ~DescriptorSense), (byte)(page[4] & ~WriteProtect));
            }

            if (!s_defaults.Any(known => known.SequenceEqual(page)))
            {
                return Sense.InvalidParameter;
            }
        }

        (UsesDescriptorSense, IsWriteProtected) = (usesDescriptors, isProtected);
        return default;
    }
}
