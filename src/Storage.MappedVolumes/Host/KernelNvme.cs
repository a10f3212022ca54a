using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.MappedVolumes.Host;

/// <summary>A subsystem as this machine is connected to it.</summary>
/// <param name="Disk">The kernel's name of its namespace; null if there is none yet.</param>
/// <param name="Controllers">One for each path.</param>
internal sealed record NvmeSubsystem(string? Disk, IReadOnlyList<KernelNvmeController> Controllers);

/// <summary>A path to a subsystem.</summary>
/// <param name="Name">As in <c>nvme0</c>.</param>
/// <param name="Address">As in <c>traddr=192.0.2.1,trsvcid=4420</c>, maybe with more fields.</param>
/// <param name="IsLive">It is connected.</param>
internal sealed record KernelNvmeController(string Name, string Address, bool IsLive);

/// <summary>The kernel's NVMe over Fabrics.</summary>
internal interface IKernelNvme
{
    /// <summary>This machine's NQN and host identifier.</summary>
    (string Nqn, Guid Id) Identity { get; }

    /// <summary>The kernel has DH-HMAC-CHAP.</summary>
    bool CanAuthenticate { get; }

    /// <summary>The kernel makes one disk of several paths.</summary>
    bool HasMultipath { get; }

    /// <summary>Why NVMe/TCP cannot be used, with what to do; null if it can. Loads its module.</summary>
    string? WhyNotUsable();

    /// <summary>Finds a subsystem by its NQN; null if this machine has no path to it.</summary>
    NvmeSubsystem? Find(string nqn);

    /// <summary>Creates a controller, and blocks until it is connected.</summary>
    /// <exception cref="IOException">The target does not answer, or refuses.</exception>
    void Connect(string options);

    /// <summary>Writes 1 to a controller's file in sysfs, such as <c>delete_controller</c>.</summary>
    void Trigger(KernelNvmeController controller, string action);
}

/// <summary>The kernel of this machine, through <c>/dev/nvme-fabrics</c> and sysfs. It needs no nvme-cli.</summary>
internal sealed partial class KernelNvme : IKernelNvme
{
    private const string Fabrics = "/dev/nvme-fabrics";
    private const string UuidPrefix = "nqn.2014-08.org.nvmexpress:uuid:";

    // The kernel allows one identifier for each NQN, so this has to agree with what nvme-cli uses.
    public (string Nqn, Guid Id) Identity
    {
        get
        {
            string? nqn = KernelFiles.TryRead("/etc/nvme/hostnqn")?.Trim() is [_, ..] text ? text : null;
            if (
                !Guid.TryParse(KernelFiles.TryRead("/etc/nvme/hostid"), out Guid id)
                && !Guid.TryParse(nqn?.Split(':')[^1], out id)
            )
            {
                string machine = $"{KernelFiles.TryRead("/etc/machine-id")} {Environment.MachineName}";
                id = new Guid(SHA256.HashData(Encoding.UTF8.GetBytes(machine)).AsSpan(0, 16));
            }

            return (nqn ?? $"{UuidPrefix}{id}", id);
        }
    }

    // Kernels before 6.7 list the option even if they were built without it.
    public bool CanAuthenticate =>
        Environment.OSVersion.Version >= new Version(6, 7)
            ? SupportedOptions().Contains("dhchap_secret", StringComparison.Ordinal)
            : Directory.Exists("/sys/module/nvme_common");

    public bool HasMultipath => KernelFiles.TryRead("/sys/module/nvme_core/parameters/multipath") == "Y";

    public string? WhyNotUsable() =>
        (
            KernelFiles.WhyNotLoaded("nvme-tcp", "/sys/module/nvme_tcp")
            ?? KernelFiles.WhyNotLoaded("nvme-fabrics", Fabrics)
        )
            is { } reason
            ? $"{reason}. Use a kernel with CONFIG_NVME_TCP"
            : null;

    public NvmeSubsystem? Find(string nqn)
    {
        string[] controllers = Named("/sys/class/nvme", nqn);
        return controllers is []
            ? null
            : new NvmeSubsystem(
                Named("/sys/class/nvme-subsystem", nqn)
                    .Concat(controllers)
                    .SelectMany(folder => KernelFiles.List(folder, "nvme*"))
                    .Select(path => Path.GetFileName(path))
                    .FirstOrDefault(name => DiskName().IsMatch(name)),
                [
                    .. controllers.Select(folder => new KernelNvmeController(
                        Path.GetFileName(folder),
                        KernelFiles.TryRead($"{folder}/address") ?? "",
                        KernelFiles.TryRead($"{folder}/state") == "live"
                    )),
                ]
            );
    }

    public void Connect(string options)
    {
        using SafeFileHandle fabrics = SystemCalls.OpenForBoth(Fabrics);
        try
        {
            SystemCalls.WriteOnce(fabrics, Encoding.UTF8.GetBytes(options), "the kernel cannot connect");
        }
        catch (IoException e) when (e.Error.Errno == IoError.InputOutput)
        {
            throw new IOException("the gateway has refused this machine", e); // the usual text would blame a disk
        }
    }

    public void Trigger(KernelNvmeController controller, string action) =>
        KernelFiles.Write($"/sys/class/nvme/{controller.Name}/{action}", "1");

    private static string[] Named(string folder, string nqn) =>
        [.. KernelFiles.List(folder).Where(entry => KernelFiles.TryRead($"{entry}/subsysnqn") == nqn)];

    private static string SupportedOptions()
    {
        using SafeFileHandle fabrics = SystemCalls.OpenForBoth(Fabrics);
        return Encoding.UTF8.GetString(SystemCalls.ReadOnce(fabrics, $"cannot read {Fabrics}"));
    }

    [GeneratedRegex(@"^nvme\d+n\d+$")]
    private static partial Regex DiskName();
}
