using System.Buffers.Binary;

namespace Storage.Services;

/// <summary>What has to be done with a file before it is a raw image.</summary>
internal enum ImageKind
{
    /// <summary>Nothing.</summary>
    Raw,

    /// <summary>The program of the format's name unpacks it.</summary>
    Compressed,

    /// <summary><c>qemu-img</c> converts it.</summary>
    Disk,

    /// <summary>The user has to do something.</summary>
    Refused,
}

/// <summary>A format of files that people take for disk images. It is known by a file's first bytes.</summary>
/// <param name="Name">As <c>qemu-img</c> calls it, or the program that unpacks it.</param>
/// <param name="Kind">What has to be done.</param>
/// <param name="Advice">For a refused file: what it is, and what to do with it.</param>
internal sealed record ImageFormat(string Name, ImageKind Kind, string? Advice = null)
{
    /// <summary>So many of a file's first bytes decide.</summary>
    public const int HeadBytes = 64 << 10;

    /// <summary>So many of its last bytes tell a VHD of fixed size, which begins as a raw image does.</summary>
    public const int FooterBytes = 512;

    private const string Flatten = "if you trust it, convert it with 'qemu-img convert -O raw FILE disk.raw' first";

    public static ImageFormat Raw { get; } = new("raw", ImageKind.Raw);

    /// <summary>What <c>--format</c> takes.</summary>
    public static string[] Names { get; } = ["raw", "qcow2", "vmdk", "vhdx", "vdi", "vhd", "vpc"];

    /// <summary>
    /// Recognises a file. An image that names other files is refused here, before <c>qemu-img</c> sees it: that program
    /// would open them, and so whoever made the image could have any file of this machine copied into the volume.
    /// </summary>
    /// <param name="head">Its first <see cref="HeadBytes"/>, or all of it.</param>
    /// <param name="footer">Its last <see cref="FooterBytes"/>; empty if they are not known.</param>
    public static ImageFormat Detect(ReadOnlySpan<byte> head, ReadOnlySpan<byte> footer = default) =>
        head switch
        {
            [0x1f, 0x8b, 8, ..] => Compressed("gzip"),
            [0xfd, (byte)'7', (byte)'z', (byte)'X', (byte)'Z', 0, ..] => Compressed("xz"),
            [0x28, 0xb5, 0x2f, 0xfd, ..] or [>= 0x50 and <= 0x5f, 0x2a, 0x4d, 0x18, ..] => Compressed("zstd"),
            [0x04, 0x22, 0x4d, 0x18, ..] => Compressed("lz4"),
            _ when head.StartsWith("BZh"u8) && Has(head, 4, "1AY&SY"u8) => Compressed("bzip2"),
            [(byte)'Q', (byte)'F', (byte)'I', 0xfb, ..] => DetectQcow(head),
            _ when head.StartsWith("KDMV"u8) => DetectVmdk(head),
            _ when IsVmdkDescriptor(head) || head.StartsWith("COWD"u8) => NeedsOthers("vmdk"),
            [0xbe, 0xba, 0xfe, 0xca, 0, 0, 0, 0, ..] => NeedsOthers("vmdk"), // SEsparse: a snapshot of ESXi
            _ when head.StartsWith("vhdxfile"u8) => Disk("vhdx"),
            _ when head.StartsWith("conectix"u8) => Has(head, 60, [0, 0, 0, 4]) ? NeedsOthers("vpc") : Disk("vpc"),
            _ when Has(head, 64, [0x7f, 0x10, 0xda, 0xbe]) => Disk("vdi"),
            _ when head.StartsWith("QED\0"u8) => Refused("qed", $"a qed image: {Flatten}"),
            _ when head.StartsWith("WithoutFreeSpace"u8) || head.StartsWith("WithouFreSpacExt"u8) => Refused(
                "parallels",
                $"a Parallels image: {Flatten}"
            ),
            _ when head.StartsWith("rbd diff v"u8) => Refused(
                "rbd",
                "a stream of changes, not an image: 'storage volume import-diff' takes it"
            ),
            _ when head.StartsWith("rbd image v"u8) => Refused(
                "rbd",
                "an rbd export of format 2: export it again without '--export-format 2'"
            ),
            [(byte)'P', (byte)'K', 3, 4, ..] => Archive("zip", "unzip"),
            [(byte)'7', (byte)'z', 0xbc, 0xaf, 0x27, 0x1c, ..] => Archive("7z", "7z x"),
            _ when head.StartsWith("Rar!\x1a\a"u8) => Archive("rar", "unrar x"),
            [0x89, (byte)'L', (byte)'Z', (byte)'O', 0, ..] => Archive("lzo", "lzop -d"),
            _ when head.StartsWith("LZIP\x01"u8) => Archive("lzip", "lzip -d"),
            [0x3a, 0xff, 0x26, 0xed, ..] => Archive("sparse Android", "simg2img"),
            _ when head.StartsWith("partclone-image"u8) => Archive("Partclone", "partclone.restore"),
            _ when head.StartsWith("VMA\0"u8) => Archive("vma", "vma extract"),
            _ when Has(head, 257, "ustar\000"u8) || Has(head, 257, "ustar  \0"u8) => Archive("tar or OVA", "tar -xf"),
            _ when footer.StartsWith("conectix"u8) && Has(footer, 60, [0, 0, 0, 2]) => Disk("vpc"),
            _ when footer.StartsWith("conectix"u8) && Has(footer, 60, [0, 0, 0]) => Refused(
                "vpc",
                "a vhd image whose beginning is damaged: fetch it again"
            ),
            _ when footer.StartsWith("koly\0\0\0\x04"u8) => Refused("dmg", $"a dmg image: {Flatten}"),
            _ => Raw,
        };

    /// <summary>The refusal of an image that holds only a part of its disk.</summary>
    public static ImageFormat NeedsOthers(string name) =>
        Refused(name, $"a {name} image that needs other files, which an import never opens: {Flatten}");

    /// <summary>Whether a raw image begins with a LUKS2 header.</summary>
    public static bool IsLuks2(ReadOnlySpan<byte> head) =>
        head.StartsWith("LUKS"u8) && Has(head, 4, [0xba, 0xbe, 0, 2]);

    private static ImageFormat DetectQcow(ReadOnlySpan<byte> head)
    {
        const int ShortestHeader = 80;
        const byte ExternalDataFile = 4; // in the incompatible features of version 3
        if (head.Length < ShortestHeader)
        {
            return Refused("qcow2", "the beginning of a qcow2 image, and the rest is missing: fetch it again");
        }

        uint version = BinaryPrimitives.ReadUInt32BigEndian(head[4..]);
        return version is not (2 or 3) ? Refused("qcow", $"a qcow image of version {version}: {Flatten}")
            : head[8..16].ContainsAnyExcept((byte)0) || (version == 3 && (head[79] & ExternalDataFile) != 0)
                ? NeedsOthers("qcow2")
            : head[32..36].ContainsAnyExcept((byte)0)
                ? Refused("qcow2", "an encrypted qcow2 image: convert it with 'qemu-img convert' and its key first")
            : Disk("qcow2");
    }

    // Without a capacity, the descriptor names the files that hold the data. Without a descriptor, this is one of them.
    private static ImageFormat DetectVmdk(ReadOnlySpan<byte> head) =>
        head.Length >= 20
        && head[12..20].ContainsAnyExcept((byte)0)
        && head.IndexOf("parentFileNameHint"u8) < 0
        && (head.IndexOf("\"monolithicSparse\""u8) >= 0 || head.IndexOf("\"streamOptimized\""u8) >= 0)
            ? Disk("vmdk")
            : NeedsOthers("vmdk");

    // A text, which an editor may have begun with a byte order mark or other comments.
    private static bool IsVmdkDescriptor(ReadOnlySpan<byte> head) =>
        head.TrimStart("\ufeff \t\r\n"u8).StartsWith("# Disk DescriptorFile"u8)
        || (!head.Contains((byte)0) && head.IndexOf("createType"u8) >= 0);

    private static bool Has(ReadOnlySpan<byte> bytes, int offset, ReadOnlySpan<byte> magic) =>
        bytes.Length >= offset && bytes[offset..].StartsWith(magic);

    private static ImageFormat Compressed(string program) => new(program, ImageKind.Compressed);

    private static ImageFormat Disk(string name) => new(name, ImageKind.Disk);

    private static ImageFormat Refused(string name, string advice) => new(name, ImageKind.Refused, advice);

    private static ImageFormat Archive(string name, string command) =>
        Refused(name, $"a {name} archive: unpack it with '{command}', and import the disk image in it");
}
