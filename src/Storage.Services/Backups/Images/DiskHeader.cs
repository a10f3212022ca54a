using System.Buffers.Binary;
using Microsoft.Win32.SafeHandles;
using Storage.Coding;

namespace Storage.Services;

/// <summary>What a disk image says of itself. It is read here as well as by <c>qemu-img</c>, which guesses the size of
/// some images and reads zeroes behind a file's end, so that an import can be compared with it.</summary>
/// <param name="Size">The disk's bytes.</param>
internal sealed record DiskHeader(long Size)
{
    private const int Sector = 512;
    private const int VhdxTableBytes = 64 << 10;

    private static readonly Guid s_vhdxMetadata = new("8b7ca206-4790-4b9a-b8fe-575f050f886e");
    private static readonly Guid s_vhdxParameters = new("caa16737-fa36-4d43-b3b6-33f0aa44e76b");
    private static readonly Guid s_vhdxSize = new("2fa54224-cd1b-4876-b211-5dbed83bf4b8");

    /// <summary>It holds only the changes since another image, as a checkpoint of Hyper-V does.</summary>
    public bool HasParent { get; private init; }

    /// <summary>The file's length does not fit the header.</summary>
    public bool IsIncomplete { get; private init; }

    /// <summary>It is a VHD whose guest has seen the size of its geometry, and that is the larger one.</summary>
    public bool GoesByGeometry { get; private init; }

    /// <summary>The snapshots inside a qcow2 image.</summary>
    public uint Snapshots { get; private init; }

    /// <summary>Reads the header of a file whose format <see cref="ImageFormat.Detect"/> has told.</summary>
    /// <returns>Null if it is damaged.</returns>
    public static DiskHeader? Read(SafeFileHandle file, string format)
    {
        long length = OpenFile.SizeOf(file);
        byte[] head = Read(file, 0, Sector);
        DiskHeader? header = format switch
        {
            "qcow2" => new(BinaryPrimitives.ReadInt64BigEndian(head.AsSpan(24)))
            {
                Snapshots = BinaryPrimitives.ReadUInt32BigEndian(head.AsSpan(60)),
            },
            "vmdk" => Int64(head, 12) is >= 0 and <= long.MaxValue / Sector and var sectors
                ? new(sectors * Sector)
                : null,
            "vdi" => new(Int64(head, 0x170)) { HasParent = UInt32(head, 0x4c) is 3 or 4 },
            "vhdx" => ReadVhdx(file) is { } vhdx ? vhdx with { IsIncomplete = length % Sector != 0 } : null,
            _ when head.AsSpan().StartsWith("conectix"u8) => OfDynamicVhd(head),
            _ => OfFixedVhd(Read(file, length - Sector, Sector), length),
        };
        return header is { Size: >= 0 } ? header : null;
    }

    /// <summary>Reads the footer of a VHD of fixed size, which follows the disk's bytes.</summary>
    /// <param name="footer">The last <see cref="ImageFormat.FooterBytes"/> of a file.</param>
    /// <param name="length">The file's bytes.</param>
    /// <returns>Null if it is no such footer.</returns>
    public static DiskHeader? OfFixedVhd(ReadOnlySpan<byte> footer, long length) =>
        footer.Length == Sector && footer.StartsWith("conectix"u8) && footer[60..].StartsWith<byte>([0, 0, 0, 2])
            ? new(VhdSize(footer)) { IsIncomplete = VhdSize(footer) != length - Sector }
            : null;

    private static long VhdSize(ReadOnlySpan<byte> footer) => BinaryPrimitives.ReadInt64BigEndian(footer[48..]);

    // Virtual PC and old releases of QEMU show their guests the geometry's size. All others show the footer's.
    private static DiskHeader OfDynamicVhd(ReadOnlySpan<byte> footer)
    {
        long geometry = (long)BinaryPrimitives.ReadUInt16BigEndian(footer[56..]) * footer[58] * footer[59] * Sector;
        return geometry > VhdSize(footer) && (footer[28..].StartsWith("vpc "u8) || footer[28..].StartsWith("qemu"u8))
            ? new(geometry) { GoesByGeometry = true }
            : new(VhdSize(footer));
    }

    // The table of regions leads to the table of metadata, and that to each item (MS-VHDX 2.2.3, 2.6).
    private static DiskHeader? ReadVhdx(SafeFileHandle file)
    {
        const int HasParentFlag = 2;
        byte[] regions = Read(file, 3 * VhdxTableBytes, VhdxTableBytes);
        if (FindEntry(regions, 16, s_vhdxMetadata) is not { } region)
        {
            return null;
        }

        long start = Int64(regions, region + 16);
        byte[] items = Read(file, start, VhdxTableBytes);
        return FindEntry(items, 32, s_vhdxSize) is { } size && FindEntry(items, 32, s_vhdxParameters) is { } parameters
            ? new(Int64(Item(size), 0)) { HasParent = (UInt32(Item(parameters), 4) & HasParentFlag) != 0 }
            : null;

        byte[] Item(int entry) => Read(file, start + UInt32(items, entry + 16), sizeof(long));
    }

    private static int? FindEntry(byte[] table, int first, Guid id)
    {
        const int EntryBytes = 32;
        for (int at = first; at + EntryBytes <= table.Length; at += EntryBytes)
        {
            if (new Guid(table.AsSpan(at, 16)) == id)
            {
                return at;
            }
        }

        return null;
    }

    private static long Int64(byte[] bytes, int at) => BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(at));

    private static uint UInt32(byte[] bytes, int at) => BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(at));

    // What lies outside of the file reads as zeroes.
    private static byte[] Read(SafeFileHandle file, long offset, int length)
    {
        var bytes = new byte[length];
        if (offset >= 0 && offset < OpenFile.SizeOf(file))
        {
            RandomAccess.Read(file, bytes, offset);
        }

        return bytes;
    }
}
