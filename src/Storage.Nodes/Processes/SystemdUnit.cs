using System.Globalization;
using System.Text;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Reactor.Files;

namespace Storage.Nodes.Processes;

/// <summary>A node's daemon as the package's units run it.</summary>
/// <param name="Name">As in <c>storage-osd@3</c>.</param>
/// <param name="Folder">The daemon's.</param>
public sealed record SystemdUnit(string Name, string Folder)
{
    private static readonly bool s_isInstalled =
        Directory.Exists("/run/systemd/system")
        && ((string[])["/etc", "/usr/lib", "/lib"]).Any(root => File.Exists(root + "/systemd/system/storage.target"));

    /// <summary>The unit's main process, as systemd tells it now; null if it has none.</summary>
    public int? Pid =>
        int.Parse(Control("show", "--property=MainPID", "--value"), CultureInfo.InvariantCulture) is > 0 and var pid
            ? pid
            : null;

    /// <summary>The unit of a daemon; null where systemd does not run, or the units know nothing of this
    /// folder.</summary>
    internal static SystemdUnit? Of(ClusterFile cluster, DaemonEntry daemon) =>
        cluster.Folder == NodeFile.DefaultFolder && s_isInstalled
            ? new SystemdUnit(
                daemon.Role is "mon" or "osd"
                    ? $"storage-{daemon.Role}@{daemon.Name[4..]}.service"
                    : $"storage-{daemon.Role}.service",
                Path.Combine(cluster.Folder, daemon.Name)
            )
            : null;

    /// <summary>Disables the units that an earlier node on this machine has left, which would fail at each boot.
    /// </summary>
    internal static void DisableStrays(ClusterFile cluster)
    {
        if (cluster.Folder == NodeFile.DefaultFolder && s_isInstalled)
        {
            Array.ForEach(FindStrays(cluster, "/etc/systemd/system/storage.target.wants"), unit => unit.Disable());
        }
    }

    /// <summary>The enabled units of monitors and OSDs that the node neither lists nor has a folder for.</summary>
    /// <param name="cluster">The node.</param>
    /// <param name="enabled">The folder with a link for each enabled unit.</param>
    internal static SystemdUnit[] FindStrays(ClusterFile cluster, string enabled) =>
        [
            .. from role in (string[])["mon", "osd"]
            from link in Directory.Exists(enabled) ? Directory.GetFiles(enabled, $"storage-{role}@*.service") : []
            let daemon = $"{role}.{Path.GetFileNameWithoutExtension(link).Split('@', 2)[1]}"
            let folder = Path.Combine(cluster.Folder, daemon)
            where !Directory.Exists(folder) && !cluster.Daemons.Any(one => one.Name == daemon)
            select new SystemdUnit(Path.GetFileName(link), folder),
        ];

    /// <summary>Lets the units of a node start again, whose removal may have been cancelled.</summary>
    internal static void ForgetRemoval(string node)
    {
        foreach (
            string file in Directory
                .GetDirectories(node)
                .Select(one => Path.Combine(one, StopOrder.LeftFile))
                .Where(File.Exists)
        )
        {
            File.Delete(file);
        }
    }

    // The units of the package name the node's user, since they are installed before the upgrade is finished.
    private string UserFile => $"/etc/systemd/system/{Name}.d/own-user.conf";

    /// <summary>Starts it, now and at each boot.</summary>
    /// <param name="user">Its own user; null for the node's.</param>
    /// <param name="waits">Whether to wait until it is ready.</param>
    /// <exception cref="OperatorException">It does not start; the message has its last words.</exception>
    internal void Start(DaemonUser? user, bool waits = true)
    {
        ForgetRemoval(NodeFile.DefaultFolder);
        SetUser(user);
        SystemTool.Run(
            "chown",
            "-R",
            "-h",
            user is null ? "--reference=" + NodeFile.DefaultFolder : user.Name + ":",
            Folder
        );
        Control("enable", "storage.target");

        // Units of disks stay failed: that marks the OSDs to start when a disk arrives.
        SystemTool.Run("systemctl", "reset-failed", "storage-mon@*", "storage-osd@*", "storage-nbd*", "storage-s3*");

        // Only a target that is active stops and restarts its daemons. Its other daemons are left as they are.
        SystemTool.Run("systemctl", "start", "--no-block", "--job-mode=ignore-requirements", "storage.target");
        try
        {
            Control(waits ? ["start"] : ["start", "--no-block"]);
        }
        catch (OperatorException e)
        {
            throw new OperatorException($"{Name} does not start: {LastWords()}", e);
        }
    }

    internal void Stop()
    {
        // These may wait for the key of an encrypted OSD, and would take its disks when it comes.
        if (Hosting.Folders.OsdKeys.IsMarked(Folder))
        {
            SystemTool.Run("systemctl", "stop", Name, Helper("disk"), Helper("unlock"));
            SystemTool.Run("systemctl", "stop", Helper("unlock-later"));
        }

        Control("stop");

        string Helper(string kind) => Name.Replace("-osd@", $"-{kind}@", StringComparison.Ordinal);
    }

    /// <summary>It is not started again.</summary>
    public void Disable()
    {
        Control("disable");
        SetUser(null);
    }

    internal string LastWords() =>
        SystemTool.Run(
            "journalctl",
            "--output=cat",
            "--lines=6",
            "--unit=" + Name,
            "--unit=" + Name.Replace("-osd@", "-disk@", StringComparison.Ordinal)
        );

    private void SetUser(DaemonUser? user)
    {
        string? wanted = user is null ? null : $"# Written by 'storage'.\n[Service]\nUser={user.Name}\n";
        if (wanted == (File.Exists(UserFile) ? UserText.ReadText(UserFile) : null))
        {
            return;
        }

        if (wanted is null)
        {
            File.Delete(UserFile);
        }
        else
        {
            Directory.CreateDirectory(Path.GetDirectoryName(UserFile)!);
            WholeFile.Publish(UserFile, Encoding.UTF8.GetBytes(wanted));
        }

        SystemTool.Run("systemctl", "daemon-reload");
    }

    private string Control(params string[] arguments) => SystemTool.Run("systemctl", [.. arguments, Name]);
}
