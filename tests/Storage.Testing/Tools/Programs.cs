using System.Runtime.InteropServices;

namespace Storage.Tests.Kit.Tools;

/// <summary>The foreign programs that tests run.</summary>
internal static class Programs
{
    /// <summary>Set by <c>.ci/run</c>: a missing program then fails its tests.</summary>
    private const string Required = "STORAGE_TESTS_NEED_ALL";

    /// <summary>Debian's packages whose names are not those of their programs.</summary>
    private static readonly Dictionary<string, string> s_packages = new()
    {
        ["aws"] = "awscli",
        ["cryptsetup"] = "cryptsetup-bin",
        ["dpkg-deb"] = "dpkg",
        ["iscsi-test-cu"] = "libiscsi-bin",
        ["ldapadd"] = "ldap-utils",
        ["libisal.so.2"] = "libisal2",
        ["mkfs.ext4"] = "e2fsprogs",
        ["mkfs.xfs"] = "xfsprogs",
        ["nbdcopy"] = "libnbd-bin",
        ["nbdfuse"] = "libnbd-bin",
        ["nbdinfo"] = "libnbd-bin",
        ["promtool"] = "prometheus",
        ["python:boto3"] = "python3-boto3",
        ["python:grpc"] = "python3-grpcio",
        ["qemu-img"] = "qemu-utils",
        ["qemu-io"] = "qemu-utils",
        ["qemu-system-x86_64"] = "qemu-system-x86",
        ["sfdisk"] = "fdisk",
        ["virsh"] = "libvirt-clients",
    };

    /// <summary>Why a test that needs these programs cannot run here; null if it can, or has to.</summary>
    internal static string? WhyMissing(string[] programs)
    {
        string[] missing = [.. programs.Where(program => !IsThere(program))];
        return missing.Length == 0 || Environment.GetEnvironmentVariable(Required) is not null
            ? null
            : $"needs {string.Join(", ", missing)} "
                + $"(apt install {string.Join(' ', missing.Select(Package).Distinct())})";
    }

    private static string Package(string program) => s_packages.GetValueOrDefault(program, Path.GetFileName(program));

    private static bool IsThere(string program) =>
        program.StartsWith("python:", StringComparison.Ordinal)
            ? Directory.Exists(Path.Combine("/usr/lib/python3/dist-packages", program[7..]))
        : program.Contains(".so.", StringComparison.Ordinal) ? NativeLibrary.TryLoad(program, out _)
        : (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(':', StringSplitOptions.RemoveEmptyEntries)
            .Any(folder => File.Exists(Path.Combine(folder, program)));
}
