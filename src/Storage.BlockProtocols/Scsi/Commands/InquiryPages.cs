using System.Text;
using Storage.Gateway;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>INQUIRY with its pages of vital product data (SPC-4 §7.8, SBC-3 §6.6).</summary>
internal static class InquiryPages
{
    private const byte NoDevice = 0x7F;

    private static readonly SortedDictionary<byte, Func<ScsiDisk, ParameterWriter, ParameterWriter>> s_pages = new()
    {
        [0x00] = SupportedPages,
        [0x80] = static (disk, page) => page.Bytes(Encoding.ASCII.GetBytes(disk.Session.Target.Serial)),
        [0x83] = Identification,
        [0x85] = static (_, page) => page, // management addresses: none
        [0x86] = static (_, page) => page.Bytes(0, 0x07).Zeroes(58), // head of queue, ordered and simple tasks
        [0x87] = static (_, page) => page.Bytes(0x3F, 0xFF, 0x03, 0), // each I_T nexus has its own mode pages
        [0x88] = Ports,
        [0xB0] = BlockLimits,
        [0xB1] = static (_, page) => page.Zeroes(60), // a volume may lie on any kind of disk, so none is named
        [0xB2] = ThinProvisioning,
    };

    public static TargetOutcome Inquire(ScsiDisk disk, ScsiTask task)
    {
        (int flags, byte code) = (task.Cdb[1] & 3, task.Cdb[2]);
        ushort allocationLength = ReadUInt16BigEndian(task.Cdb[3..]);
        if (flags == 0 && code == 0)
        {
            return task.Reply(Standard(task.Lun == 0 ? (byte)0 : NoDevice).Span, allocationLength);
        }

        if (task.Lun != 0 || flags != 1 || !s_pages.TryGetValue(code, out var write))
        {
            return task.Fail(task.Lun != 0 ? Sense.NoSuchUnit : Sense.InvalidFieldAt(2));
        }

        Span<byte> content = write(disk, new ParameterWriter()).Span;
        return task.Reply(new ParameterWriter().Bytes(0, code).Counted(2, content).Span, allocationLength);
    }

    // Hosts choose their multipath rules by vendor and product, so these never change.
    private static ParameterWriter Standard(byte deviceType) =>
        new ParameterWriter()
            .Bytes(deviceType, 0, 0x06, 0x12, 91) // SPC-4; HISUP; 96 bytes in all
            .Bytes(0x18, 0x10, 0x02) // implicit ALUA and 3PC; MULTIP; CMDQUE
            .Bytes("STORAGE VOLUME          0001"u8)
            .Zeroes(22)
            .Bytes(0x00, 0xA0, 0x09, 0x60, 0x04, 0x60, 0x04, 0xC0) // SAM-5, iSCSI, SPC-4, SBC-3
            .Zeroes(30);

    private static ParameterWriter SupportedPages(ScsiDisk disk, ParameterWriter page) => page.Bytes([.. s_pages.Keys]);

    // A designator begins with its protocol and code set, and with what it names and its type.
    private static ParameterWriter Identification(ScsiDisk disk, ParameterWriter page)
    {
        Target target = disk.Session.Target;
        ushort portal = disk.Portals.Own(TargetProtocol.Iscsi).Id;
        page.Bytes(0x01, 0x03, 0).Counted(1, target.Naa);
        page.Bytes(0x02, 0x01, 0).Counted(1, Encoding.ASCII.GetBytes($"STORAGE {target.UniqueSerial}"));
        page.Bytes(0x51, 0x94, 0, 4).Number(4, portal); // the relative target port
        page.Bytes(0x51, 0x95, 0, 4).Number(4, portal); // its group
        page.Bytes(PortName(target, portal));
        return page.Bytes(0x53, 0xA8, 0).Counted(1, ParameterWriter.PaddedName(target.Name));
    }

    private static ParameterWriter Ports(ScsiDisk disk, ParameterWriter page)
    {
        foreach (TargetPortal portal in disk.Portals.All(TargetProtocol.Iscsi))
        {
            page.Number(4, portal.Id).Zeroes(6).Counted(2, PortName(disk.Session.Target, portal.Id));
        }

        return page;
    }

    private static Span<byte> PortName(Target target, ushort portal) =>
        new ParameterWriter()
            .Bytes(0x53, 0x98, 0)
            .Counted(1, ParameterWriter.PaddedName($"{target.Name},t,0x{portal:x4}"))
            .Span;

    private static ParameterWriter BlockLimits(ScsiDisk disk, ParameterWriter page) =>
        page.Bytes(0x01, ScsiLimits.MostComparedBlocks) // WSNZ: WRITE SAME needs a length
            .Number(2, ScsiLimits.Granularity / disk.BlockSize)
            .Number(4, ScsiLimits.LongestTransfer / disk.BlockSize)
            .Number(4, ScsiLimits.Step / disk.BlockSize) // the optimal transfer length
            .Zeroes(4)
            .Number(4, ScsiLimits.LongestUnmap / disk.BlockSize)
            .Number(4, ScsiLimits.MostUnmapDescriptors)
            .Number(4, ScsiLimits.Granularity / disk.BlockSize)
            .Number(4, 0x8000_0000UL) // UGAVALID: the granules begin at block 0
            .Number(8, ScsiLimits.LongestWriteSame / disk.BlockSize)
            .Zeroes(20);

    // LBPU, LBPWS and LBPWS10; LBPRZ as in READ CAPACITY; the type "thin".
    private static ParameterWriter ThinProvisioning(ScsiDisk disk, ParameterWriter page) =>
        page.Bytes(0, disk.Session.ZeroesFast ? (byte)0xE4 : (byte)0xE0, 0x02, 0);
}
