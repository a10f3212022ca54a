using System.Buffers.Binary;
using System.Globalization;
using Storage.Machine;

namespace Storage.Csi.Node;

/// <summary>Runs blkid, e2fsprogs and xfsprogs.</summary>
internal sealed class LinuxFileSystems : IFileSystems
{
    // ext4 leaves out a last block group that is too small for its own metadata.
    private const long UnusableTailBytes = 8 << 20;
    private const int Ext4Superblock = 1024; // its offset

    // A volume may go to any node, so it gets only features that Linux 5.14 has. The defaults of the tools are those of
    // the machine that has built the image.
    private const string Ext4Features =
        "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,large_file,"
        + "huge_file,dir_nlink,extra_isize,metadata_csum";

    // mkfs.xfs refuses the name of a feature that it does not know, so each has the first version that takes it.
    private static readonly (Version Since, string Options)[] s_xfsFeatures =
    [
        (new(5, 1), "-m crc=1,finobt=1,reflink=1,rmapbt=0 -i sparse=1"),
        (new(5, 10), "-m bigtime=1,inobtcount=1"),
        (new(5, 19), "-i nrext64=0"),
        (new(6, 10), "-i exchange=0 -n parent=0"),
        (new(6, 13), "-m metadir=0"),
    ];

    public string? WhyNotGrowable(string fileSystem)
    {
        const string Field = "CapEff:";
        const int SystemResource = 24;
        string effective = File.ReadLines("/proc/self/status")
            .First(line => line.StartsWith(Field, StringComparison.Ordinal))[Field.Length..];
        return
            fileSystem == VolumeAccess.Ext4
            && (ulong.Parse(effective, NumberStyles.HexNumber, CultureInfo.InvariantCulture) >> SystemResource & 1) == 0
            ? "a mounted ext4 grows only for a process with CAP_SYS_RESOURCE, which the driver lacks"
            : null;
    }

    public Task<DiskContent?> ProbeAsync(string device) => Blocking.RunAsync(() => Probe(device));

    // Blocks and sectors of 4096 bytes let a small file system grow large, and spare an encrypted volume from reading
    // before it writes. Without "-T default", a small ext4 would spend a 16th of all later growth on inodes.
    public Task FormatAsync(string device, string fileSystem, long sizeBytes) =>
        Blocking.RunAsync(() =>
            fileSystem == VolumeAccess.Xfs
                ? LinuxDisks.Run(
                    "mkfs.xfs",
                    ["-q", "-f", "-K", "-s", "size=4096", .. XfsFeatures(LinuxDisks.Run("mkfs.xfs", "-V")), device]
                )
                : LinuxDisks.Run(
                    "mkfs.ext4",
                    [
                        .. "-q -F -m 0 -b 4096 -E nodiscard -O".Split(' '),
                        Ext4Features,
                        .. sizeBytes < 512 << 20 ? ["-T", "default"] : Array.Empty<string>(),
                        device,
                    ]
                )
        );

    // As in Kubernetes' own mounter, only errors that remain keep a volume from being mounted. XFS replays its journal
    // and checks itself when it is mounted.
    public async Task<string?> RepairAsync(string device, string fileSystem)
    {
        const int ErrorsRemain = 4;
        if (fileSystem == VolumeAccess.Xfs)
        {
            return null;
        }

        ToolResult check = await Blocking.RunAsync(() => LinuxDisks.TryRun("e2fsck", "-p", device));
        string words = $"{check.Output} {check.Errors}".ReplaceLineEndings(" ");
        return check.ExitCode switch
        {
            0 => null,
            ErrorsRemain => throw new IOException(
                $"the file system has errors that need a decision: {words}. Take a snapshot, then map the volume "
                    + "with 'storage volume map' and run e2fsck on it."
            ),
            _ => $"e2fsck has ended with {check.ExitCode}: {words}",
        };
    }

    public Task GrowAsync(string device, string fileSystem, string path) =>
        Blocking.RunAsync(() =>
            fileSystem == VolumeAccess.Xfs
                ? LinuxDisks.Run("xfs_growfs", "-d", path)
                : LinuxDisks.Run("resize2fs", device)
        );

    public Task GrowUnmountedAsync(string device, long sizeBytes) =>
        Blocking.RunAsync(() =>
        {
            if (sizeBytes - Ext4Bytes(LinuxDisks.ReadFirstBlock(device)) >= UnusableTailBytes)
            {
                // resize2fs insists on a full check, and refuses by itself if that has left errors.
                LinuxDisks.TryRun("e2fsck", "-f", "-p", device);
                LinuxDisks.Run("resize2fs", device);
            }
        });

    /// <summary>The options for a mkfs.xfs that has printed a text such as <c>mkfs.xfs version 6.13.0</c>.</summary>
    internal static string[] XfsFeatures(string versionText) =>
        Version.TryParse(string.Join('.', versionText.Split(' ')[^1].Split('.', '-').Take(2)), out Version? version)
            ? [.. s_xfsFeatures.Where(row => row.Since <= version).SelectMany(row => row.Options.Split(' '))]
            : throw new IOException($"mkfs.xfs has printed '{versionText}', which names no version");

    private static DiskContent? Probe(string device)
    {
        const int NothingFound = 2,
            Ambivalent = 8,
            XfsInProgress = 126; // the offset of sb_inprogress

        // blkid does not tell a device that fails from one without signatures.
        byte[] first = LinuxDisks.ReadFirstBlock(device);
        ToolResult found = LinuxDisks.TryRun("blkid", "--probe", "--output", "export", device);
        return found.ExitCode switch
        {
            NothingFound => null,
            Ambivalent => new("the signatures of several file systems"),
            not 0 => throw new IOException($"blkid cannot examine {device}: {found.Errors}"),
            _ when Tag("TYPE") == VolumeAccess.Ext4 && NamesOtherDevice(first) => new("ext4 with an external journal"),
            _ when Tag("TYPE") is { } type => new(type, type == VolumeAccess.Xfs && first[XfsInProgress] != 0),
            _ when Tag("PTTYPE") is { } table => new($"a {table} partition table"),
            _ => null,
        };

        string? Tag(string name) =>
            found
                .Output.Split('\n')
                .FirstOrDefault(line => line.StartsWith(name + "=", StringComparison.Ordinal))
                ?[(name.Length + 1)..];
    }

    // e2fsck and the kernel would open that device, and e2fsck would read all of the node's disks to find it.
    private static bool NamesOtherDevice(ReadOnlySpan<byte> firstBlock)
    {
        const int JournalUuid = 0xD0,
            JournalDevice = 0xE4;
        ReadOnlySpan<byte> superblock = firstBlock[Ext4Superblock..];
        return superblock.Slice(JournalUuid, 16).ContainsAnyExcept((byte)0)
            || BinaryPrimitives.ReadUInt32LittleEndian(superblock[JournalDevice..]) != 0;
    }

    private static long Ext4Bytes(ReadOnlySpan<byte> firstBlock)
    {
        const int BlocksLow = 0x4,
            LogBlockSize = 0x18,
            BlocksHigh = 0x150;
        ReadOnlySpan<byte> superblock = firstBlock[Ext4Superblock..];
        long blocks =
            BinaryPrimitives.ReadUInt32LittleEndian(superblock[BlocksLow..])
            | (long)BinaryPrimitives.ReadUInt32LittleEndian(superblock[BlocksHigh..]) << 32;
        return blocks << (10 + superblock[LogBlockSize]);
    }
}
