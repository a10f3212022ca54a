using System.Numerics;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>The structures that Identify returns. Comments give the specification's names of the fields.</summary>
internal static class IdentifyData
{
    /// <summary>The firmware revision. It counts changes of what a controller supports, not releases, so that all
    /// paths to a subsystem agree during an upgrade.</summary>
    public const string Firmware = "1";

    /// <summary>The ANA group of the only namespace.</summary>
    public const uint AccessGroup = 1;

    private const int PageSize = 4096;

    // CNS
    private enum Subject : byte
    {
        Namespace = 0x00,
        Controller = 0x01,
        ActiveNamespaces = 0x02,
        NamespaceIdentifiers = 0x03,
        CommandSetNamespace = 0x05,
        CommandSetController = 0x06,
        CommandSetActiveNamespaces = 0x07,
        IndependentNamespace = 0x08,
        CommandSets = 0x1C,
    }

    public static NvmeStatus OfDiscovery(DiscoveryController controller, in NvmeCommand command, Span<byte> data)
    {
        if ((Subject)command.Dword10 != Subject.Controller)
        {
            return NvmeStatus.InvalidField;
        }

        string serial = $"portal{controller.Server.Targets.Portals.Own(TargetProtocol.Nvme).Id}";
        WriteCommon(controller, serial, NvmeLimits.LongestDiscoveryTransfer, data);
        data.Put32(92, AsyncEvents.DiscoveryNotices); // OAES
        data[111] = 2; // CNTRLTYPE: discovery
        return NvmeStatus.Success;
    }

    public static NvmeStatus OfSubsystem(SubsystemController controller, in NvmeCommand command, Span<byte> data)
    {
        var subject = (Subject)command.Dword10;
        bool asksForOtherCommandSet = command.Dword11 >> 24 != 0;
        switch (subject)
        {
            case >= Subject.CommandSetNamespace and <= Subject.CommandSetActiveNamespaces when asksForOtherCommandSet:
                return NvmeStatus.InvalidField;
            case Subject.Controller:
                WriteController(controller, data);
                break;
            case Subject.CommandSetController:
                data[0] = Log2Pages(NvmeLimits.LongestTransfer); // VSL
                data[1] = Log2Pages(NamespaceIo.LongestZeroing); // WZSL
                data[3] = byte.MaxValue; // DMRL
                data.Put32(4, (uint)(Deallocation.LongestStep / controller.Target.BlockSize)); // DMRSL
                break;
            case Subject.CommandSets:
                data[0] = 1; // the only combination has only the NVM command set
                break;
            case Subject.ActiveNamespaces or Subject.CommandSetActiveNamespaces:
                data.Put32(0, command.Namespace < NamespaceIo.Id ? NamespaceIo.Id : 0);
                return command.Namespace >= NamespaceIo.AllNamespaces - 1 ? NvmeStatus.InvalidNamespace : default;
            case var _ when !Enum.IsDefined(subject):
                return NvmeStatus.InvalidField;
            case var _ when command.Namespace != NamespaceIo.Id:
                return NvmeStatus.InvalidNamespace;
            case Subject.Namespace:
                WriteNamespace(controller.Io, data);
                break;
            case Subject.NamespaceIdentifiers:
                WriteIdentifiers(controller.Target, data);
                break;
            case Subject.IndependentNamespace:
                data[1] = 1; // NMIC: shared
                data[2] = ReservationCapabilities(controller.Io); // RESCAP
                data.Put32(4, AccessGroup); // ANAGRPID
                data[8] = controller.Io.IsReadOnly ? (byte)1 : (byte)0; // NSATTR
                data[14] = 1; // NSTAT: ready
                break;
        }

        return NvmeStatus.Success;
    }

    private static byte Log2Pages(int bytes) => (byte)BitOperations.Log2((uint)(bytes / PageSize));

    // Persistence, all six types, and "ignore existing key" as NVMe 1.3 defines it.
    private static byte ReservationCapabilities(NamespaceIo io) => io.IsReadOnly ? (byte)0 : (byte)0xFF;

    private static void WriteCommon(NvmeController controller, string serial, int longestTransfer, Span<byte> data)
    {
        data.PutPadded(4, 20, serial); // SN
        data.PutPadded(24, 40, "Storage Volume"); // MN
        data.PutPadded(64, 8, Firmware); // FR
        data[77] = Log2Pages(longestTransfer); // MDTS
        data.Put16(78, controller.Id); // CNTLID
        data.Put32(80, NvmeController.Version); // VER
        data.Put32(96, 1); // CTRATT: host identifiers of 128 bits; no TBKAS, see KeepAliveTimer
        data[259] = NvmeLimits.AsyncEventRequests - 1; // AERL
        data[261] = 4; // LPA: log pages can be read from an offset
        data.Put16(320, 1); // KAS, in units of 100 ms
        data.Put16(514, NvmeLimits.QueueSize); // MAXCMD
        data.Put32(536, 1 | (1 << 20) | (1 << 21)); // SGLS: data in the capsule by offset, or moved by the transport
        data.PutName(768, controller.Connect.SubsystemName); // SUBNQN
    }

    private static void WriteController(SubsystemController controller, Span<byte> data)
    {
        WriteCommon(controller, controller.Target.Serial, NvmeLimits.LongestTransfer, data);
        data[72] = 6; // RAB
        data[76] = 1 | 2 | 8; // CMIC: several ports, several controllers, ANA
        data.Put32(92, AsyncEvents.NamespaceNotices | AsyncEvents.AccessNotices); // OAES
        data[111] = 1; // CNTRLTYPE: I/O
        data[258] = 3; // ACL
        data[260] = 1 | (1 << 1); // FRMW: one slot, read-only
        data[261] |= 1 | 2; // LPA: health for each namespace; command effects
        data[342] = 10; // ANATT, in seconds
        data[343] = 1 | 2 | (1 << 6); // ANACAP: optimized and non-optimized; a namespace stays in its group
        data.Put32(344, AccessGroup); // ANAGRPMAX
        data.Put32(348, 1); // NANAGRPID
        data[512] = 0x66; // SQES
        data[513] = 0x44; // CQES
        data.Put32(516, NamespaceIo.Id); // NN

        // ONCS: Compare, Dataset Management, Write Zeroes, the select field of features, reservations, Verify.
        data.Put16(520, 1 | 4 | 8 | 16 | 32 | 128);
        data.Put16(522, 1); // FUSES: Compare and Write, without which VMFS does not use its atomic test and set
        data[525] = 3 << 1; // VWC: no volatile cache; Flush takes the broadcast namespace id
        data.Put16(532, (PageSize / controller.Target.BlockSize) - 1); // ACWU
        data.Put32(540, 1); // MNAN
        data.Put32(1792, (NvmeCommand.Size + NvmeLimits.LongestCapsuleData) / 16); // IOCCSZ
        data.Put32(1796, NvmeCompletion.Size / 16); // IORCSZ
        data[1803] = 1; // MSDBD
    }

    private static void WriteNamespace(NamespaceIo io, Span<byte> data)
    {
        Target target = io.Session.Target;
        data.Put64(0, io.Blocks); // NSZE
        data.Put64(8, io.Blocks); // NCAP
        data.Put64(16, io.Blocks); // NUSE, which may equal the capacity
        data[24] = 1 << 4; // NSFEAT: the preferred sizes below are valid
        data[30] = 1; // NMIC: shared
        data[31] = ReservationCapabilities(io); // RESCAP
        data[33] = io.Session.ZeroesFast ? (byte)(1 | 8) : (byte)0; // DLFEAT: zeroes; Write Zeroes may deallocate
        data.Put64(48, io.Blocks * (ulong)target.BlockSize); // NVMCAP
        for (int field = 64; field <= 70; field += 2)
        {
            data.Put16(field, (PageSize / target.BlockSize) - 1); // NPWG, NPWA, NPDG, NPDA
        }

        data.Put16(72, (NvmeLimits.LongestTransfer / target.BlockSize) - 1); // NOWS
        data.Put32(92, AccessGroup); // ANAGRPID
        data[99] = io.IsReadOnly ? (byte)1 : (byte)0; // NSATTR
        target.Nguid.CopyTo(data[104..]);
        target.Eui64.CopyTo(data[120..]);
        data[130] = (byte)BitOperations.Log2((uint)target.BlockSize); // LBADS of the only format
    }

    private static void WriteIdentifiers(Target target, Span<byte> data)
    {
        // Their types are 1 to 4, in this order. The last one names the NVM command set.
        byte[][] identifiers = [target.Eui64, target.Nguid, target.Uuid.ToByteArray(bigEndian: true), [0]];
        for (int index = 0; index < identifiers.Length; index++)
        {
            (data[0], data[1]) = ((byte)(index + 1), (byte)identifiers[index].Length);
            identifiers[index].CopyTo(data[4..]);
            data = data[(4 + identifiers[index].Length)..];
        }
    }
}
