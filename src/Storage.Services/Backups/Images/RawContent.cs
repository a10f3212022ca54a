using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.Services;

/// <summary>Content in which <see cref="ImageFormat.Detect"/> has found no format. Any bytes are a raw disk, so only
/// the file's name and a partition table can tell that it is something else, or not all of it.</summary>
/// <param name="name">The file's name, or what messages call a stream.</param>
/// <param name="head">Its first bytes, up to <see cref="ImageFormat.HeadBytes"/>.</param>
/// <param name="unpacked">How many compressions were undone.</param>
internal sealed class RawContent(string name, ReadOnlyMemory<byte> head, int unpacked)
{
    /// <summary>Ends every refusal that a user may overrule.</summary>
    public const string AsItIs = "'--format raw' imports its bytes as they are.";

    private const int Sector = 512;

    private static readonly string[] s_packed = ["gz", "xz", "zst", "bz2", "lz4"];
    private static readonly string[] s_others = ["qcow2", "qcow", "vmdk", "vhdx", "avhdx", "vdi", "ova", "zip", "dmg"];

    /// <summary>Its name says that it is a VHD, which may begin like a raw disk and has to end with a footer.</summary>
    public bool IsNamedVhd => Ending is "vhd" or "avhd" or "vpc";

    private bool HasBootSector => head.Length >= Sector && head.Span[510..].StartsWith<byte>([0x55, 0xaa]);

    // The name's last part that the compressions which were undone do not explain. VMware's flat files are raw.
    private string Ending =>
        name.EndsWith("-flat.vmdk", StringComparison.OrdinalIgnoreCase)
        || name.Contains("-flat.vmdk.", StringComparison.OrdinalIgnoreCase)
            ? ""
            : Path.GetFileName(name)
                .ToLowerInvariant()
                .Split('.')
                .Skip(1)
                .Reverse()
                .SkipWhile((part, index) => index < unpacked && s_packed.Contains(part))
                .FirstOrDefault("");

    /// <summary>The refusal of a VHD without its footer.</summary>
    public OperatorException LacksFooter() =>
        new($"{name} lacks the footer of a vhd image, so it is incomplete or no vhd: fetch it again. {AsItIs}");

    /// <summary>Refuses what is no disk.</summary>
    /// <param name="warn">Told if it looks like a disk although its name promises something else.</param>
    /// <exception cref="OperatorException">It is empty or a document, or is not what its name promises.</exception>
    public void ExpectDisk(Action<string> warn)
    {
        string? problem =
            head.IsEmpty ? "is empty"
            : IsDocument(head.Span) ? "is a web page or another text, and no disk image"
            : null;
        if (problem is null && (s_others.Contains(Ending) || s_packed.Contains(Ending)))
        {
            problem = $"is no {Ending} file, although its name says so";
            if (HasBootSector)
            {
                warn($"{name} {problem}. It begins like a raw disk, and is imported as one.");
                return;
            }
        }

        if (problem is not null)
        {
            throw new OperatorException($"{name} {problem}: has its download failed? {AsItIs}");
        }
    }

    /// <summary>Warns if its partition table is that of a larger disk. People cut unused space off on purpose, so that
    /// is no reason to refuse it.</summary>
    public void WarnIfCutOff(long size, Action<string> warn)
    {
        if (
            PartitionedSectors(head.Span) is var sectors
            && HasBootSector
            && sectors > (ulong)(size + Sector - 1) / Sector
        )
        {
            warn(
                $"{name} has {Amount.Bytes(size)}, but its partition table reaches to "
                    + $"{Amount.Bytes((double)sectors * Sector)}: the image may be incomplete."
            );
        }
    }

    // What a web server, an object store or Git sends in place of a file.
    private static bool IsDocument(ReadOnlySpan<byte> bytes) =>
        !bytes.ContainsAnyInRange<byte>(0, 8)
        && (
            bytes.TrimStart("\ufeff \t\r\n"u8) is [(byte)'<' or (byte)'{', ..]
            || bytes.StartsWith("version https://git-lfs"u8)
        );

    // A GPT names its second header, which is the disk's last sector. An MBR names the ends of four partitions.
    private static ulong PartitionedSectors(ReadOnlySpan<byte> bytes)
    {
        const int FirstEntry = 446;
        const int EntryBytes = 16;
        const byte Protective = 0xee;
        if (bytes.Length < 2 * Sector)
        {
            return 0;
        }

        if (bytes[Sector..].StartsWith("EFI PART"u8))
        {
            return BinaryPrimitives.ReadUInt64LittleEndian(bytes[(Sector + 32)..]) + 1;
        }

        ulong end = 0;
        for (int at = FirstEntry; at < FirstEntry + (4 * EntryBytes); at += EntryBytes)
        {
            if (bytes[at] is not (0 or 0x80))
            {
                return 0; // a file system's boot sector has code here
            }

            ulong start = BinaryPrimitives.ReadUInt32LittleEndian(bytes[(at + 8)..]);
            ulong count = BinaryPrimitives.ReadUInt32LittleEndian(bytes[(at + 12)..]);
            end = bytes[at + 4] is 0 or Protective ? end : Math.Max(end, start + count);
        }

        return end;
    }
}
