using System.Globalization;
using System.Text.RegularExpressions;
using Storage.Coding;
using Storage.Gateway;
using Storage.Machine;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Nodes.Libvirt;

/// <summary>Lets QEMU's user connect to the sockets of disks, by access lists. The gateway's group would also give it
/// the API's socket, with which a guest that has broken out could remove any volume.</summary>
internal static partial class SocketAccess
{
    private const string Settings = "/etc/libvirt/qemu.conf";

    /// <summary>The user as whom libvirt runs QEMU; null for root.</summary>
    public static uint? FindQemuUser()
    {
        Match set = UserSetting().Match(File.Exists(Settings) ? UserText.ReadText(Settings) : "");
        foreach (string name in set.Success ? [set.Groups[1].Value] : (string[])["libvirt-qemu", "qemu"])
        {
            string number = name is ['+', .. var id] ? id : SystemTool.TryRun("id", "-u", "--", name).Output;
            if (uint.TryParse(number, CultureInfo.InvariantCulture, out uint user))
            {
                return user == 0 ? null : user;
            }
        }

        return null;
    }

    /// <summary>The folders whose lists <see cref="Grant"/> changes, and an NBD socket that lies elsewhere.</summary>
    public static IReadOnlyList<string> PlacesOf(LibvirtSetup setup)
    {
        if (setup is not { QemuUser: not null, VhostFolder: { } folder })
        {
            return [];
        }

        string?[] places = [RealPath(folder), setup.NbdServer is ['/', ..] ? RealPath(setup.NbdServer) : null];
        return [.. places.OfType<string>().SelectMany(place => ClosedFoldersAbove(place).Append(place)).Distinct()];
    }

    /// <summary>Gives the access, also to the sockets that the gateway makes later.</summary>
    /// <returns>Whether anything was changed.</returns>
    /// <exception cref="OperatorException">A file system has no access lists.</exception>
    public static bool Grant(LibvirtSetup setup)
    {
        if (setup is not { QemuUser: { } user, VhostFolder: { } folder })
        {
            return false;
        }

        try
        {
            if (!Directory.Exists(folder))
            {
                Directory.CreateDirectory(folder);
                SystemTool.Run("chown", $"--reference={Path.GetDirectoryName(folder)}", "--", folder);
            }

            bool hasChanged = AccessList.GrantNewFiles(folder, user, AccessList.ReadWrite);
            foreach (string place in setup.Granted.Concat(SocketsIn(folder)).Where(Path.Exists))
            {
                hasChanged |= AccessList.Grant(
                    place,
                    user,
                    Directory.Exists(place) ? AccessList.Search : AccessList.ReadWrite
                );
            }

            return hasChanged;
        }
        catch (IoException e)
        {
            throw new OperatorException(
                $"QEMU's user cannot be given the gateway's sockets: {e.Message}. Put {folder} on a file system with "
                    + "POSIX access lists, such as ext4 or XFS, or ZFS with acltype=posix.",
                e
            );
        }
    }

    /// <summary>Takes the access away again.</summary>
    public static void Revoke(LibvirtSetup setup)
    {
        if (setup is { QemuUser: { } user, VhostFolder: { } folder })
        {
            IEnumerable<string> heirs = Directory.Exists(folder) ? Directory.GetFileSystemEntries(folder) : [];
            heirs.Concat(setup.Granted).ToList().ForEach(place => AccessList.Revoke(place, user));
        }
    }

    private static IEnumerable<string> SocketsIn(string folder) =>
        Directory.GetFiles(folder).Where(file => VhostExport.TryParse(Path.GetFileName(file)) is not null);

    private static IEnumerable<string> ClosedFoldersAbove(string path)
    {
        for (string? above = Path.GetDirectoryName(path); above is not null; above = Path.GetDirectoryName(above))
        {
            if (Directory.Exists(above) && !File.GetUnixFileMode(above).HasFlag(UnixFileMode.OtherExecute))
            {
                yield return above;
            }
        }
    }

    private static string RealPath(string path) => SystemTool.Run("realpath", "--canonicalize-missing", "--", path);

    [GeneratedRegex(@"^\s*user\s*=\s*[""']([^""'\n]+)[""']", RegexOptions.Multiline)]
    private static partial Regex UserSetting();
}
