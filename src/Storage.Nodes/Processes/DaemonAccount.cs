using System.Globalization;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Reactor.Files;

namespace Storage.Nodes.Processes;

/// <summary>The user as whom root starts a node's daemons where systemd does not: the owner of the node's folder, whom
/// the package calls <c>storage</c>, or a <see cref="DaemonUser"/>. It does what the units do for the same
/// purpose.</summary>
/// <param name="Home">The user's home folder.</param>
/// <param name="User">The user's id.</param>
/// <param name="Group">Its group's id.</param>
internal sealed record DaemonAccount(string Home, uint User, uint Group)
{
    /// <summary>The words before a daemon's command line that give up root's rights.</summary>
    public string[] Launcher =>
        [
            "setpriv",
            string.Create(CultureInfo.InvariantCulture, $"--reuid={User}"),
            string.Create(CultureInfo.InvariantCulture, $"--regid={Group}"),
            IsKnownUser ? "--init-groups" : "--clear-groups",
            "--no-new-privs",
        ];

    // setpriv looks the user's other groups up by its name.
    private bool IsKnownUser =>
        File.ReadLines("/etc/passwd")
            .Any(line => line.Split(':') is [_, _, var id, ..] && id == User.ToString(CultureInfo.InvariantCulture));

    /// <summary>Null unless root starts a daemon of a node whose folder belongs to somebody else.</summary>
    public static DaemonAccount? Of(string folder) =>
        Environment.IsPrivilegedProcess
        && FileStatus.Of(folder) is { User: > 0 } owner
        && NodeFile.TryRead(folder) is not null
            ? new DaemonAccount(folder, owner.User, owner.Group)
            : null;

    /// <summary>The account of a daemon that has a user of its own; this one for null.</summary>
    public DaemonAccount As(DaemonUser? user) =>
        user is null ? this : new DaemonAccount("/nonexistent", user.User, user.Group);

    /// <summary>Gives the user a daemon's folder, and the disk of an OSD.</summary>
    public void Prepare(string daemonFolder, IDictionary<string, string?> environment)
    {
        SystemTool.Run(
            "chown",
            "-R",
            "-h",
            string.Create(CultureInfo.InvariantCulture, $"{User}:{Group}"),
            daemonFolder
        );
        if (OsdDisk.IdOf(daemonFolder) is not null)
        {
            OsdDisk.Grant(daemonFolder);
        }

        environment["HOME"] = Home; // .NET looks for certificates there, and may not enter root's
        environment.TryAdd("STORAGE_IDLE_LATENCY_US", "off"); // its device is for root
    }
}
