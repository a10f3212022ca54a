using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Csi.Node;

/// <summary>Flags of mount(2).</summary>
[Flags]
internal enum MountFlags : uint
{
    None = 0,
    ReadOnly = 1, // MS_RDONLY
    NoSetUser = 2, // MS_NOSUID
    NoDevices = 4, // MS_NODEV
    NoExecute = 8, // MS_NOEXEC
    Synchronous = 16, // MS_SYNCHRONOUS
    SynchronousFolders = 128, // MS_DIRSYNC
    NoLinks = 256, // MS_NOSYMFOLLOW
    NoAccessTime = 1024, // MS_NOATIME
    NoFolderAccessTime = 2048, // MS_NODIRATIME
    RelativeAccessTime = 1 << 21, // MS_RELATIME
    StrictAccessTime = 1 << 24, // MS_STRICTATIME
    LazyTime = 1 << 25, // MS_LAZYTIME
}

/// <summary>A capability's mount flags as the kernel takes them. The program mount(8) is not involved, so words such as
/// <c>bind</c> or <c>loop</c> reach the file system, which refuses them. The specification allows secrets among the
/// flags, so no message repeats them.</summary>
/// <param name="Flags">What all file systems understand.</param>
/// <param name="Data">The other options, with commas between them.</param>
internal readonly partial record struct MountOptions(MountFlags Flags, string Data)
{
    // The kernel silently cuts the options at one page, and the driver adds some of its own.
    private const int LongestBytes = 4000;
    private const MountFlags AccessTime =
        MountFlags.NoAccessTime | MountFlags.RelativeAccessTime | MountFlags.StrictAccessTime;

    private static readonly Dictionary<string, (MountFlags Set, MountFlags Clear)> s_words = new()
    {
        ["ro"] = (MountFlags.ReadOnly, 0),
        ["rw"] = (0, MountFlags.ReadOnly),
        ["nosuid"] = (MountFlags.NoSetUser, 0),
        ["suid"] = (0, MountFlags.NoSetUser),
        ["nodev"] = (MountFlags.NoDevices, 0),
        ["dev"] = (0, MountFlags.NoDevices),
        ["noexec"] = (MountFlags.NoExecute, 0),
        ["exec"] = (0, MountFlags.NoExecute),
        ["sync"] = (MountFlags.Synchronous, 0),
        ["async"] = (0, MountFlags.Synchronous),
        ["dirsync"] = (MountFlags.SynchronousFolders, 0),
        ["nosymfollow"] = (MountFlags.NoLinks, 0),
        ["symfollow"] = (0, MountFlags.NoLinks),
        ["noatime"] = (MountFlags.NoAccessTime, AccessTime),
        ["atime"] = (0, MountFlags.NoAccessTime),
        ["relatime"] = (MountFlags.RelativeAccessTime, AccessTime),
        ["norelatime"] = (0, MountFlags.RelativeAccessTime),
        ["strictatime"] = (MountFlags.StrictAccessTime, AccessTime),
        ["nostrictatime"] = (0, MountFlags.StrictAccessTime),
        ["nodiratime"] = (MountFlags.NoFolderAccessTime, 0),
        ["diratime"] = (0, MountFlags.NoFolderAccessTime),
        ["lazytime"] = (MountFlags.LazyTime, 0),
        ["nolazytime"] = (0, MountFlags.LazyTime),

        // People copy these from fstab. They mean nothing to the kernel.
        ["defaults"] = (0, 0),
        ["_netdev"] = (0, 0),
        ["nofail"] = (0, 0),
    };

    // These would let a volume write to another device of the node, or stop the node.
    private static readonly string[] s_refused = ["journal_dev=", "journal_path=", "logdev=", "rtdev=", "errors=panic"];

    // The others could lead the mount to another server, or let it fail in a failover.
    private static readonly string[] s_ofShares =
    [
        "ac",
        "noac",
        "actimeo",
        "acregmin",
        "acregmax",
        "acdirmin",
        "acdirmax",
        "cto",
        "nocto",
        "lookupcache",
        "rsize",
        "wsize",
        "context",
    ];

    public bool IsReadOnly => Flags.HasFlag(MountFlags.ReadOnly);

    /// <summary>Reads flags, of which each may hold several options. A later option overrides an earlier one.</summary>
    /// <exception cref="RpcException">They are too long or malformed, or reach beyond the volume.</exception>
    public static MountOptions Parse(IReadOnlyCollection<string> flags)
    {
        if (
            flags.Sum(flag => Encoding.UTF8.GetByteCount(flag) + 1) > LongestBytes
            || flags.Any(flag => flag.Any(char.IsControl) || flag.Count('"') % 2 == 1)
        )
        {
            throw CsiErrors.Invalid(
                $"mount_flags may have {LongestBytes} bytes, no control characters, and quotes only in pairs"
            );
        }

        var options = new MountOptions(MountFlags.None, "");
        foreach (string word in flags.SelectMany(flag => Option().Matches(flag)).Select(match => match.Value.Trim()))
        {
            options = s_words.TryGetValue(word, out (MountFlags Set, MountFlags Clear) change)
                ? options with
                {
                    Flags = (options.Flags & ~change.Clear) | change.Set,
                }
                : options.With(word);
        }

        // A file system takes every comma for the end of an option, also one between quotes.
        return
            Array.Find(s_refused, word => $",{options.Data}".Contains($",{word}", StringComparison.Ordinal))
                is { } refused
            ? throw CsiErrors.Invalid(
                $"the mount option {refused.TrimEnd('=')} reaches beyond the volume: remove it from the mountOptions "
                    + "of the PersistentVolume and of its class"
            )
            : options;
    }

    /// <summary>The options for NFS. A class serves disks too, so its <c>discard</c> is dropped, as is <c>hard</c>: a
    /// share always has both.</summary>
    /// <exception cref="RpcException">One is not for shares.</exception>
    public MountOptions ForShare()
    {
        string[] words =
        [
            .. Option().Matches(Data).Select(match => match.Value).Where(word => word is not ("discard" or "hard")),
        ];

        // The kernel heeds quotes only in the option of SELinux.
        return words.All(word =>
            s_ofShares.Contains(word.Split('=')[0])
            && (!word.Contains(',') || word.StartsWith("context=\"", StringComparison.Ordinal))
        )
            ? this with
            {
                Data = string.Join(',', words),
            }
            : throw CsiErrors.Invalid(
                $"beside the general mount options, a share takes only {string.Join(", ", s_ofShares)}: remove the "
                    + "others from the mountOptions of the PersistentVolume and of its class"
            );
    }

    /// <summary>Adds an option of the file system.</summary>
    public MountOptions With(string option) => this with { Data = $"{Data},{option}".Trim(',') };

    /// <summary>Adds an option of the file system that the others override.</summary>
    public MountOptions WithDefault(string option) => this with { Data = $"{option},{Data}".Trim(',') };

    /// <summary>Makes the mount read-only if a condition holds.</summary>
    public MountOptions ReadOnlyIf(bool condition) =>
        condition ? this with { Flags = Flags | MountFlags.ReadOnly } : this;

    public override string ToString() => Flags.ToString();

    // An SELinux context has commas between its quotes.
    [GeneratedRegex("""([^,"]|"[^"]*")+""")]
    private static partial Regex Option();
}
