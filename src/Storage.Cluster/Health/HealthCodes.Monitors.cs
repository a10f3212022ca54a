namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_monitors = new("Monitors");

    public static HealthCode MonDown { get; } =
        s_monitors.Warning(
            "MON_DOWN",
            """
            A monitor does not run, or cannot reach the others. The cluster works while more than half of the monitors
            do.
            """,
            """
            Run `storage node start` on the monitor's node, and `storage node check` to test the network. If the node or
            its system disk is gone, see [A node is lost](../operate/lost-node.md).
            """
        );

    public static HealthCode MonDiskSlow { get; } =
        s_monitors.Warning(
            "MON_DISK_SLOW",
            """
            A write to a monitor's disk has hung for 10 s, or all its synced writes take 100 ms and eight times as long
            as another monitor's, or a second. The monitor leaves leadership and its clients to a sound one.
            """,
            """
            Read the kernel's log on its host, and look for other users of that disk. The warning ends 30 s after its
            cause. If the only monitor's disk hangs, clients go on, but the map cannot change.
            """
        );

    public static HealthCode MonStoreDamaged { get; } =
        s_monitors.Warning(
            "MON_STORE_DAMAGED",
            """
            A monitor has found [damage in the files that its next start needs](../operate/operations.md#damaged-files),
            and could not mend it.
            """,
            "Do not restart it. Add a monitor on a sound disk with `storage mon add NAME`, and then remove this one."
        );

    public static HealthCode MonDiskFull { get; } =
        s_monitors.Warning(
            "MON_DISK_FULL",
            """
            A monitor's file system has less room than 16 MiB and two snapshots of its state. The monitor resigns as
            for `MON_DISK_SLOW`, and waits if a write finds no room.
            """,
            "Make room, but delete nothing in the monitor's folder. The monitor then goes on by itself."
        );

    public static HealthCode MonStateOld { get; } =
        s_monitors.Error(
            "MON_STATE_OLD",
            """
            At least half of the running OSDs have maps that the monitors do not know, so the monitors run from older
            copies of their folders. They refuse every change, and no OSD can come up.
            """,
            "See [A monitor's folder is old](../operate/lost-node.md#a-monitors-folder-is-old-or-damaged)."
        );

    public static HealthCode MonForked { get; } =
        s_monitors.Error(
            "MON_FORKED",
            "A monitor has applied other changes than the leader, and is kept out of the quorum.",
            """
            Start all OSDs. If `MON_STATE_OLD` appears, follow that. Otherwise stop the monitor, and
            [replace it](../operate/lost-node.md#a-monitors-folder-is-old-or-damaged).
            """
        );

    public static HealthCode DaemonCrashing { get; } =
        s_monitors.Warning(
            "DAEMON_CRASHING",
            """
            An OSD, monitor or gateway has been started again after three or more crashes within a day. Any end that
            nobody asked for is a crash, also a kill or a power cut, unless the host is in maintenance.
            """,
            """
            `storage health crashes` lists the crashes of the last 30 days, with the reasons that the daemons could
            tell. Read the daemon's log on its host. If that ends without a reason, look in the kernel's log for a lack
            of memory or a reboot. The warning ends when fewer than three crashes lie in the last day, or with
            `storage health crashes --acknowledge`.
            """
        );

    public static HealthCode DaemonTooOld { get; } =
        s_monitors.Warning(
            "DAEMON_TOO_OLD",
            "The upgrade is finished, and an OSD, monitor or gateway was started with an older release. It is refused.",
            """
            The details name its host and its release. Install the cluster's release there, and run
            `storage upgrade next`. Its data is unchanged.
            """
        );

    public static HealthCode DaemonCloned { get; } =
        s_monitors.Warning(
            "DAEMON_CLONED",
            """
            An OSD or monitor was started from a copy of its disk while the first one answers, as in a cloned virtual
            machine. The copy is refused, and ends.
            """,
            """
            Remove the copy. It would be taken for the daemon itself if it started while the first one is stopped. The
            check ends 45 seconds after the last attempt.
            """
        );

    public static HealthCode OsdMapForked { get; } =
        s_monitors.Error(
            "OSD_MAP_FORKED",
            """
            A few OSDs have followed other monitors than the rest, or were left out when the monitors were rebuilt. They
            cannot join.
            """,
            """
            If the monitors and the other OSDs were restored from older copies, only these OSDs have the writes since:
            see [disks that come back older](../operate/damaged-data.md#disks-that-come-back-older). Otherwise stop
            them, and [replace their disks](../operate/nodes.md#disks) once all PGs are active without them. No PG
            counts as verified meanwhile.
            """
        );

    public static HealthCode MonTooFew { get; } =
        s_monitors.Warning(
            "MON_TOO_FEW",
            "The cluster has three or more nodes, but fewer than three monitors, so it cannot spare any monitor.",
            """
            Give another node a monitor: run `storage auth caps node.NAME --allow monitor`, and then `storage join` on
            that node.
            """
        );

    public static HealthCode MonClockSkew { get; } =
        s_monitors.Warning(
            "MON_CLOCK_SKEW",
            "A monitor's clock differs from the other monitors' by more than 0.05 seconds.",
            "Let all nodes follow the same time servers, for example with `chrony`."
        );

    public static HealthCode ClockWrong { get; } =
        s_monitors.Warning(
            "CLOCK_WRONG",
            """
            The clock of a daemon or of an operator's command is more than 5 minutes away from
            [the cluster's time](../operate/operations.md#clocks). That program goes on by the cluster's time, and lets
            nothing expire.
            """,
            "Let that machine follow the same time servers as the monitors, for example with `chrony`."
        );

    public static HealthCode ClockDisputed { get; } =
        s_monitors.Warning(
            "CLOCK_DISPUTED",
            "No majority of the monitors has clocks within 5 minutes of each other. Nothing expires meanwhile.",
            "Set the clocks that are wrong, and start the monitors that are down."
        );

    public static HealthCode ClockLeap { get; } =
        s_monitors.Warning(
            "CLOCK_LEAP",
            """
            Most monitors' clocks have leapt by more than 5 minutes, or no monitor ran for an hour. Nothing expires
            until the time that the check names, which is at most a day away. No wait ends a leap back by more than an
            hour, or a leap that the other daemons' clocks have not made.
            """,
            "If the monitors' clocks are wrong, set them. If they are right, run `storage mon confirm-time`."
        );

    public static HealthCode NotifyFailing { get; } =
        s_monitors.Warning(
            "NOTIFY_FAILING",
            """
            A [receiver](../operate/monitoring.md#notifications) or the syslog server has not taken a message in four
            tries. The monitors keep the message, and go on trying.
            """,
            "The details say why. Repair the receiver, or change it with `storage notify add NAME --replace`."
        );

    public static HealthCode LoginProviderFailing { get; } =
        s_monitors.Warning(
            "LOGIN_PROVIDER_FAILING",
            """
            The leading monitor could not use a [login provider](../operate/logins.md) twice in a row. Its people cannot
            log in, and their logins and temporary keys run out. Local users can still log in. If only some of a
            directory's servers fail, the summary says so, and logins go on.
            """,
            "The details say why. Repair the provider or its settings, and check with `storage login test NAME`."
        );

    /// <summary>A person with jobs, schedules, hosts or lasting keys is not confirmed by the provider.</summary>
    public static HealthCode LoginRightsLapse { get; } =
        s_monitors.Warning(
            "LOGIN_RIGHTS_LAPSE",
            """
            A person's jobs, schedules, hosts or lasting keys have stopped, or soon will, because the provider
            [does not confirm the person](../operate/sessions.md#when-somebody-leaves). The person may have left, or may
            only have been away for long.
            """,
            "A login at the dashboard brings the rights back. Withdraw a person who has left with "
                + "`storage auth rm NAME`."
        );

    /// <summary>Nine tenths of the room for people are taken.</summary>
    public static HealthCode LoginPeopleNearLimit { get; } =
        s_monitors.Warning(
            "LOGIN_PEOPLE_NEAR_LIMIT",
            """
            Nine tenths of the [room for people](../operate/sessions.md#limits) are taken. When all is, newcomers are
            refused.
            """,
            "`storage auth ls` shows who has no rights. Withdraw those who have left with `storage auth rm NAME`."
        );
}
