using Storage.Coding;

namespace Storage.Cluster;

/// <summary>Declares each health code: its name, group, usual level, meaning and remedy. Checks and their readers use
/// these properties. Mutes, metrics, <c>health help</c>, the dashboard and the manual's page are made from them.
/// </summary>
/// <remarks>The first use makes all declarations, so code that only builds the command line does not use them.
/// </remarks>
public static class HealthCodes
{
    private const string Monitors = "Monitors";
    private const string Disks = "OSDs and disks";
    private const string Space = "Space";
    private const string Data = "Data";
    private const string Pools = "Pools and tiers";
    private const string Gateways = "Gateways, jobs and buckets";
    private const string Network = "Network and security";
    private const string Sites = "Two sites";

    // It has to stand before the declarations, which fill it in their order.
    private static readonly List<HealthCode> s_declared = [];

#pragma warning disable CS1591 // each declaration has the code's meaning
    public static HealthCode MonDown { get; } =
        Warning(
            "MON_DOWN",
            Monitors,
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
        Warning(
            "MON_DISK_SLOW",
            Monitors,
            """
            A write to a monitor's disk has hung for 10 s, or all its synced writes take 100 ms and eight times as long
            as another monitor's, or a second. The monitor leaves leadership and its clients to a sound one.
            """,
            """
            Read the kernel's log on its host, and look for other users of that disk. The warning ends 30 s after its
            cause. If the only monitor's disk hangs, clients go on, but the map cannot change.
            """
        );

    public static HealthCode MonDiskFull { get; } =
        Warning(
            "MON_DISK_FULL",
            Monitors,
            """
            A monitor's file system has less room than 16 MiB and two snapshots of its state. The monitor resigns as
            for `MON_DISK_SLOW`, and waits if a write finds no room.
            """,
            "Make room, but delete nothing in the monitor's folder. The monitor then goes on by itself."
        );

    public static HealthCode MonStateOld { get; } =
        Error(
            "MON_STATE_OLD",
            Monitors,
            """
            At least half of the running OSDs have maps that the monitors do not know, so the monitors run from older
            copies of their folders. They refuse every change, and no OSD can come up.
            """,
            "See [A monitor's folder is old](../operate/lost-node.md#a-monitors-folder-is-old-or-damaged)."
        );

    public static HealthCode MonForked { get; } =
        Error(
            "MON_FORKED",
            Monitors,
            "A monitor has applied other changes than the leader, and is kept out of the quorum.",
            """
            Start all OSDs. If `MON_STATE_OLD` appears, follow that. Otherwise stop the monitor, and
            [replace it](../operate/lost-node.md#a-monitors-folder-is-old-or-damaged).
            """
        );

    public static HealthCode OsdMapForked { get; } =
        Error(
            "OSD_MAP_FORKED",
            Monitors,
            """
            A few OSDs have followed other monitors than the rest, or were left out when the monitors were rebuilt. They
            cannot join.
            """,
            "Stop them, and [replace their disks](../operate/nodes.md#disks)."
        );

    public static HealthCode MonTooFew { get; } =
        Warning(
            "MON_TOO_FEW",
            Monitors,
            "The cluster has three or more nodes, but fewer than three monitors, so it cannot spare any monitor.",
            """
            Give another node a monitor: run `storage auth caps node.NAME --allow monitor`, and then `storage join` on
            that node.
            """
        );

    public static HealthCode MonClockSkew { get; } =
        Warning(
            "MON_CLOCK_SKEW",
            Monitors,
            "A monitor's clock differs from the leading monitor's by more than 0.05 seconds.",
            "Let all nodes follow the same time servers, for example with `chrony`."
        );

    public static HealthCode NotifyFailing { get; } =
        Warning(
            "NOTIFY_FAILING",
            Monitors,
            """
            A [receiver](../operate/monitoring.md#notifications) or the syslog server has not taken a message in four
            tries. The monitors keep the message, and go on trying.
            """,
            "The details say why. Repair the receiver, or change it with `storage notify add NAME --replace`."
        );

    public static HealthCode LoginProviderFailing { get; } =
        Warning(
            "LOGIN_PROVIDER_FAILING",
            Monitors,
            """
            The leading monitor could not use a [login provider](../operate/logins.md) twice in a row. Its people cannot
            log in, and their logins and temporary keys run out. Local users can still log in.
            """,
            "The details say why. Repair the provider or its settings, and check with `storage login test NAME`."
        );

    public static HealthCode OsdDown { get; } =
        Warning(
            "OSD_DOWN",
            Disks,
            "An OSD does not run, or the others cannot reach it. Clients use the other copies of its data.",
            """
            The details name its host: read the OSD's log there, and run `storage node start`. If the disk is dead,
            [replace it](../operate/nodes.md#disks). If the process runs but its log is silent, read the kernel's log: a
            hanging device of its database can stop it wholly.
            """
        );

    public static HealthCode OsdOut { get; } =
        Warning(
            "OSD_OUT",
            Disks,
            """
            An OSD was down for ten minutes, so the monitors have marked it out, and the cluster rebuilds its data on
            other OSDs.
            """,
            """
            Start the OSD again, [replace its disk](../operate/nodes.md#disks), or give it up with
            `storage osd remove N`.
            """
        );

    public static HealthCode TooFewOsds { get; } =
        Warning(
            "TOO_FEW_OSDS",
            Disks,
            """
            A pool needs more OSDs for its copies or shards than the cluster has in use. This is normal while you
            install a cluster.
            """,
            "Add disks with `storage osd add`, or take OSDs back into use with `storage osd in N`."
        );

    public static HealthCode OsdMapFlags { get; } =
        Warning(
            "OSDMAP_FLAGS",
            Disks,
            "Somebody has set a flag such as `noout`, which stops a part of the cluster's automatic work.",
            "When the maintenance is over, run `storage osd unset FLAG`."
        );

    public static HealthCode HostMaintenance { get; } =
        Warning(
            "HOST_MAINTENANCE",
            Disks,
            "A host is [in maintenance](../operate/operations.md#maintenance-of-a-node), so the monitors do not mark "
                + "its OSDs out, and its data has fewer copies while they are down.",
            "When the work is done, run `storage node maintenance exit HOST`. If the host stays away, add `--now`."
        );

    public static HealthCode DiskKeyNotExported { get; } =
        Warning(
            "DISK_KEY_NOT_EXPORTED",
            Disks,
            "Only the monitors have the key of the [encrypted disks](../operate/nodes.md#encrypted-disks). If all "
                + "monitors were lost, the data on those disks would be lost too.",
            "Run `storage cluster export FILE`, and keep that file and its passphrase away from the cluster."
        );

    public static HealthCode DiskKeyMissing { get; } =
        Error(
            "DISK_KEY_MISSING",
            Disks,
            "The monitors were rebuilt without the key of some encrypted OSDs. Each of them is lost when its "
                + "node reboots.",
            "Run `storage osd unlock --export FILE` on a node with a monitor. Without an export, reboot no node, "
                + "and give those OSDs a new store, one after the other, with `storage osd replace`."
        );

    public static HealthCode OsdDiskFailing { get; } =
        Warning(
            "OSD_DISK_FAILING",
            Disks,
            "A disk's SMART data says that [the disk is failing](../operate/operations.md#dying-disks).",
            "Run `storage osd out N` for its OSDs while the disk can still be read, and then replace it."
        );

    public static HealthCode OsdDiskHung { get; } =
        Warning(
            "OSD_DISK_HUNG",
            Disks,
            """
            A device of an OSD has not answered for 15 seconds, so the monitors have marked the OSD down. The details
            name the host, the device and its serial number.
            """,
            """
            Read the kernel's log there, and [replace the disk](../operate/nodes.md#disks) or repair its connection. The
            OSD [comes back by itself](../operate/operations.md#hanging-and-slow-disks) when the device answers again.
            """
        );

    public static HealthCode OsdDiskSlow { get; } =
        Warning(
            "OSD_DISK_SLOW",
            Disks,
            """
            A device of an OSD is far slower than the others of its class, or stalls again and again. The monitors
            [mark the OSD down](../operate/operations.md#hanging-and-slow-disks) if its PGs can spare it, and the
            details say why if they cannot.
            """,
            "Run `storage osd out N` and replace the disk. If the disk is sound, `storage osd trust N` takes it back."
        );

    public static HealthCode OsdReadErrors { get; } =
        Warning(
            "OSD_READ_ERRORS",
            Disks,
            """
            An OSD has found blocks that it cannot read or whose checksums are wrong, and has not repaired them yet. It
            repairs them by itself while another copy is good.
            """,
            "If the warning stays, `storage pg list-inconsistent PG` names the objects."
        );

    public static HealthCode OsdLostWrites { get; } =
        Warning(
            "OSD_LOST_WRITES",
            Disks,
            """
            An OSD has started without writes that its disk had confirmed: its journal is damaged, a volatile cache has
            lost them in a power cut, or the OSD was restored from an older copy. It takes the writes from the other
            copies, and the warning ends when all its data has been compared with them.
            """,
            """
            Unless you have restored the OSD yourself, switch the disk's write cache off or replace the disk.

            If no other running OSD can confirm a PG's last writes, the PG stays `down`, and `storage pg query PG` names
            the OSDs that it waits for. Start them. If they are gone for good, `storage osd lost N` gives up what only
            they had. If the PG waits for the damaged OSD itself, stop that OSD, declare it lost, and start it again.
            The PG then serves the older data.
            """
        );

    public static HealthCode OsdTooManyRepairs { get; } =
        Warning(
            "OSD_TOO_MANY_REPAIRS",
            Disks,
            "An OSD has repaired ten or more read errors since it started, so its disk is probably failing.",
            """
            Mark the OSD out and replace the disk. If the cause was something else and you have removed it, run
            `storage osd clear-errors N`.
            """
        );

    public static HealthCode OsdNotConverted { get; } =
        Warning(
            "OSD_NOT_CONVERTED",
            Disks,
            "An OSD of an old release has its database on the node's system disk, and would be lost with that disk.",
            "[Convert it](../operate/upgrading.md#convert-old-disks), or mute the code to accept the risk."
        );

    public static HealthCode OsdReadCacheFailing { get; } =
        Warning(
            "OSD_READ_CACHE_FAILING",
            Disks,
            """
            An OSD has switched its [read cache](../operate/nodes.md#the-read-cache-on-a-fast-device) off after errors
            of its fast device. No data is lost.
            """,
            """
            That device also holds journals and databases, so replace it while it still works: run
            `storage osd replace-fast --device /dev/NEW` on its node.
            """
        );

    public static HealthCode FastDeviceDown { get; } =
        Warning(
            "FAST_DEVICE_DOWN",
            Disks,
            """
            All OSDs that share one [fast device](../operate/nodes.md#hard-disks-with-a-fast-device) are down. Either
            the device or the whole node has failed.
            """,
            """
            Run `storage node start` on the node. If the device is dead, put a new one in, and run
            `storage osd replace-fast ID --device /dev/NEW` with the id from the details.
            """
        );

    public static HealthCode SlowOps { get; } =
        Warning(
            "SLOW_OPS",
            Disks,
            "Clients' operations have waited in an OSD for more than ten seconds.",
            """
            `storage ops slow` shows what each one waits for, and `storage osd perf` shows a disk that is slower than
            the others.
            """
        );

    public static HealthCode OsdNearFull { get; } =
        Warning(
            "OSD_NEARFULL",
            Space,
            "An OSD is 85 % full.",
            """
            Add disks or delete data before writes fail. If `storage osd df` shows that other OSDs have much room, check
            that the [balancer](../operate/pools.md#pgs-and-balance) is on.
            """
        );

    public static HealthCode HostLossNoRoom { get; } =
        Warning(
            "HOST_LOSS_NO_ROOM",
            Space,
            """
            If one of the named hosts were lost, the other hosts would have too little room to make its copies again,
            and its PGs would stay degraded. Nothing has failed yet.
            """,
            """
            Add disks or delete data. `storage rehearse "lose host NAME"` shows which OSDs would fill up, and
            [a rehearsal](../operate/rehearsal.md) can also tell whether the disks that you plan to add are enough.
            """
        );

    public static HealthCode OsdBackfillFull { get; } =
        Warning(
            "OSD_BACKFILLFULL",
            Space,
            "An OSD is 90 % full, and takes no more data from other OSDs. Clients can still write to it.",
            "Add disks, or move some of its data to the others, for example with `storage osd reweight N 0.9`."
        );

    public static HealthCode OsdFull { get; } =
        Error(
            "OSD_FULL",
            Space,
            "An OSD is 95 % full, and [writes that need new space fail](../operate/operations.md#full-disks).",
            """
            Delete data, which still works, or add disks. Removed volumes keep their space until you purge them from the
            [trash](../use/volumes.md#trash).
            """
        );

    public static HealthCode OsdDatabaseLow { get; } =
        Warning(
            "OSD_DATABASE_LOW",
            Space,
            "An OSD has little room for the database in which it keeps its metadata.",
            """
            Free space in that file system, or move data away with `storage osd reweight`. See
            [Room for the database](../operate/operations.md#room-for-the-database).
            """
        );

    public static HealthCode OsdDatabaseFull { get; } =
        Warning(
            "OSD_DATABASE_FULL",
            Space,
            """
            An OSD has no room left for its database. The OSD is marked down if the other copies suffice. If they do
            not, it stays and refuses new data, and the code is an error.
            """,
            "[Room for the database](../operate/operations.md#room-for-the-database) has the steps."
        );

    public static HealthCode PoolNearFull { get; } =
        Warning(
            "POOL_NEARFULL",
            Space,
            "A pool has reached 90 % of its quota.",
            "Delete data, or raise `quota_bytes` or `quota_objects` with `storage pool set`."
        );

    public static HealthCode PoolFull { get; } =
        Warning(
            "POOL_FULL",
            Space,
            "Writes to a pool fail.",
            """
            As a warning, the code means that the pool has reached its quota: raise the quota or delete data. As an
            error, it means that a part of the pool lies on full OSDs: see [OSD_FULL](#osd_full).
            """
        );

    public static HealthCode PgDegraded { get; } =
        Warning(
            "PG_DEGRADED",
            Data,
            "Some data has fewer copies or shards than its pool asks for, usually because an OSD is down.",
            """
            The cluster restores them by itself, and `storage status` shows the progress. If there is none, start the
            OSDs that are down, or add a host: the pool may have no
            [failure domain](../operate/pools.md#failure-domains) left for another copy.
            """
        );

    public static HealthCode PgAvailability { get; } =
        Warning(
            "PG_AVAILABILITY",
            Data,
            """
            Some PGs do not serve, or serve only reads, so **clients wait**. This is normal for a few seconds after a
            pool is created, or after an OSD starts or stops. If it lasts, too many OSDs of these PGs are down.
            """,
            """
            `storage pg query PG` names the OSDs that a PG waits for: start them. See also
            [While OSDs are down](../operate/pools.md#while-osds-are-down).
            """
        );

    public static HealthCode PgBackfillFull { get; } =
        Warning(
            "PG_BACKFILL_FULL",
            Data,
            "The cluster cannot move a PG to its new OSD, because that OSD is too full.",
            "See [OSD_BACKFILLFULL](#osd_backfillfull)."
        );

    public static HealthCode PgRecoveryFull { get; } =
        Error(
            "PG_RECOVERY_FULL",
            Data,
            "The cluster cannot restore missing copies, because they would take an OSD past 90 %.",
            "Delete data or add OSDs: see [Full disks](../operate/operations.md#full-disks)."
        );

    public static HealthCode PgDamaged { get; } =
        Error(
            "PG_DAMAGED",
            Data,
            "A scrub has found copies that differ, and has not repaired them.",
            """
            `storage pg list-inconsistent PG` names the objects, and `storage pg repair PG` replaces the copies that are
            certainly bad. [Damaged data](../operate/damaged-data.md) tells what to do if that is not enough.
            """
        );

    public static HealthCode OsdScrubErrors { get; } =
        Error(
            "OSD_SCRUB_ERRORS",
            Data,
            "The check counts the differences that scrubs have found.",
            "It always comes with [PG_DAMAGED](#pg_damaged), which tells what to do."
        );

    public static HealthCode DataLost { get; } =
        Error(
            "DATA_LOST",
            Data,
            "Some bytes were destroyed in more copies or shards than their pool survives, and read as an I/O error.",
            """
            `storage lost ls` names them by volume and offset, or by bucket and key. The check ends when they are
            [written again or deleted](../operate/damaged-data.md#lost-data). The metric `storage_objects_lost` counts
            their objects.
            """
        );

    public static HealthCode ObjectUnfound { get; } =
        Error(
            "OBJECT_UNFOUND",
            Data,
            "No running OSD has the newest version of some objects, or too few shards of it are left.",
            """
            `storage pg query PG` names the OSDs that may have it: start them.
            [Give the objects up](../operate/damaged-data.md) only if those OSDs are gone for good.
            """
        );

    public static HealthCode PgLogLost { get; } =
        Error(
            "PG_LOG_LOST",
            Data,
            """
            A PG went on after all OSDs that had its newest writes were given up, and does not know yet what it lacks.
            """,
            """
            If it has an older copy, [choose what becomes of that](../operate/damaged-data.md#a-lost-log). The check
            ends by itself when all PGs of the pool are active; if it stays, `storage lost repair` tries again and shows
            the error.
            """
        );

    public static HealthCode PgPlacement { get; } =
        Warning(
            "PG_PLACEMENT",
            Data,
            """
            Some data still lies where its pool's rule does not allow it: with too many copies in one host, rack, site
            or device, or on another device class. This follows the move of a host or a disk, and a change of a rule or
            a class. It ends when the data has moved.
            """,
            "If nothing moves, look for the flags `norebalance` and `nobackfill`, and for full OSDs."
        );

    public static HealthCode PgSharedDevice { get; } =
        Warning(
            "PG_SHARED_DEVICE",
            Data,
            """
            Two copies of some PGs lie on OSDs that [share a device](../operate/nodes.md#several-osds-on-one-nvme), so
            one failure would take both.
            """,
            "Add an OSD on another device."
        );

    public static HealthCode PoolNoRedundancy { get; } =
        Warning(
            "POOL_NO_REDUNDANCY",
            Pools,
            "A pool keeps only one copy, so the loss of any of its disks loses data.",
            "Run `storage pool set POOL redundancy 3`, or mute the code if the data may be lost."
        );

    public static HealthCode PoolFailureDomain { get; } =
        Warning(
            "POOL_FAILURE_DOMAIN",
            Pools,
            """
            The loss of one host or rack would destroy or stop PGs of a pool. Either the pool was made on too few hosts
            and there are enough by now, or one of its tiers is spread less widely than another.
            """,
            """
            Run the command that the check names, such as `storage pool set vms:ssd failure_domain rack`. The data then
            moves while the pool serves.
            """
        );

    public static HealthCode PoolTooFewPgs { get; } =
        Warning(
            "POOL_TOO_FEW_PGS",
            Pools,
            "A pool whose `pg_autoscale_mode` is `warn` should have at least twice as many PGs.",
            "Run `storage pool set POOL pg_autoscale_mode on`, or set `pg_num` to the number in the details."
        );

    public static HealthCode TierMovesPaused { get; } =
        Warning(
            "TIER_MOVES_PAUSED",
            Pools,
            """
            Somebody has paused the moves between a pool's tiers, which also holds up a drain or a change of redundancy.
            """,
            "Run `storage pool tier resume POOL`."
        );

    public static HealthCode TierDrainNoRoom { get; } =
        Warning(
            "TIER_DRAIN_NO_ROOM",
            Pools,
            """
            The [drain of a tier](../operate/tiering.md#pause-drain-and-remove) or a
            [change of redundancy](../operate/pools.md#changing-the-redundancy) cannot finish, because the OSDs that
            receive the data have too little room.
            """,
            """
            Add disks or delete data. To turn back, run `storage pool tier cancel POOL TIER`, or set the old redundancy
            again.
            """
        );

    public static HealthCode TierDrainStalled { get; } =
        Warning(
            "TIER_DRAIN_STALLED",
            Pools,
            """
            A drain or a change of redundancy makes no progress. Either a flag stops all moves, or an object cannot
            move, such as one that is too large for an erasure code.
            """,
            """
            The details name the flag or one object of each PG, and say what to do. The OSDs then try again within about
            20 minutes.
            """
        );

    public static HealthCode GatewayDown { get; } =
        Warning(
            "GATEWAY_DOWN",
            Gateways,
            """
            A block gateway or an S3 gateway has not reported for six seconds. Clients that know only this gateway wait.
            """,
            "Run `storage node start` on its node. If the gateway is gone for good, run `storage gateway rm NAME`."
        );

    public static HealthCode PortalUnavailable { get; } =
        Warning(
            "PORTAL_UNAVAILABLE",
            Gateways,
            "A block gateway cannot listen for iSCSI or NVMe/TCP, usually because another program has the port.",
            """
            `ss -ltnp` names that program. End it, and the gateway takes the port by itself; or
            [give the gateway another address](../operate/gateways.md#iscsi-and-nvmetcp). If the details name a
            vhost socket, repair its folder and restart the gateway.
            """
        );

    public static HealthCode PathsContended { get; } =
        Warning(
            "PATHS_CONTENDED",
            Gateways,
            "Hosts have used a disk through several gateways at once for half a minute, which makes it slow.",
            """
            `storage target show VOLUME` lists the hosts' paths. Repair broken ones, so that all hosts reach one
            gateway, and let each host use only the [optimized path](../use/attach.md#paths-and-failover).
            """
        );

    public static HealthCode JobFailed { get; } =
        Warning(
            "JOB_FAILED",
            Gateways,
            "A [job](../use/jobs.md) has failed while no command was waiting for it.",
            """
            `storage job info JOB` shows the error. Remove the cause and repeat the request. The warning ends after a
            day, or with `storage job cancel JOB`.
            """
        );

    public static HealthCode ScheduleMissed { get; } =
        Warning(
            "SCHEDULE_MISSED",
            Gateways,
            "A scheduled snapshot or backup is overdue or keeps failing.",
            """
            Gateways run the schedules, so check with `storage gateway ls` that one is up. `storage schedule ls` shows
            what has failed.
            """
        );

    public static HealthCode ProtectionLapsed { get; } =
        Warning(
            "PROTECTION_LAPSED",
            Gateways,
            """
            A volume [has lost the schedule or mirror](../use/backups.md#is-every-volume-protected) that it, or a former
            volume of its name, had.
            """,
            """
            The details name the cause. Mend it, or create the schedule again with `--replace`. If the lapse is
            intended, run `storage volume accept-lapse VOLUME`.
            """
        );

    public static HealthCode BucketUncounted { get; } =
        Warning(
            "BUCKET_UNCOUNTED",
            Gateways,
            "A bucket has waited for 30 minutes to have its objects counted, which quotas and usage need.",
            """
            S3 gateways do the counting, so check that one runs, and read its log. `storage s3 bucket recount BUCKET`
            counts the bucket now.
            """
        );

    public static HealthCode ClusterNetworkDown { get; } =
        Warning(
            "CLUSTER_NETWORK_DOWN",
            Network,
            "Some OSDs cannot use the [second network](../operate/networks.md#a-second-network-for-copies). They "
                + "send copies and recovery over the first one, which clients share.",
            "Check the named hosts' addresses, cables, firewalls and MTU in that network. The OSDs return to it by "
                + "themselves."
        );

    public static HealthCode NetworkLinkBad { get; } =
        Warning(
            "NETWORK_LINK_BAD",
            Network,
            "A link loses packets, drops large frames, or carries nothing between two OSDs that both run.",
            "Check routes and firewalls, compare the MTU of the hosts and switches, and look for errors with "
                + "`ip -s link`. A busy machine does not count as a bad link.\n\n"
                + "| bad links | what the cluster does |\n"
                + "|---|---|\n"
                + "| from an OSD to several hosts | It marks the OSD down if the PGs can spare it, and takes it "
                + "back when its links are sound. |\n"
                + "| between two hosts | It marks the OSDs of one end down in the same way, some seconds later. |\n"
                + "| most links of a monitor | That monitor leaves leadership and its clients to another one. |\n"
                + "| between a monitor and the leader | That monitor leaves its clients to another one. |\n"
                + "| of a gateway | It only reports them. Move the gateway's clients to another one. |\n"
                + "| of half of the hosts or more, or between two sites | It only reports them. |"
        );

    public static HealthCode NetworkInsecure { get; } =
        Warning(
            "NETWORK_INSECURE",
            Network,
            """
            Some daemons accept connections without TLS, so anybody who reaches their ports can read and destroy data.
            """,
            """
            [Secure the cluster](../operate/security.md#securing-a-running-cluster). If it is secure already, the
            details name a gateway that runs with `--insecure-network`: give its clients identities, and start it
            without that option.
            """
        );

    public static HealthCode PoolUnprotected { get; } =
        Warning(
            "POOL_UNPROTECTED",
            Network,
            """
            A storage class of S3 uses a pool that is not marked as a pool of S3, so identities with rights to volumes
            or objects may reach the data of S3 users.
            """,
            "Run `storage pool set POOL application object`."
        );

    public static HealthCode CertificateExpiring { get; } =
        Warning(
            "CERTIFICATE_EXPIRING",
            Network,
            """
            An identity has not renewed its [certificate](../operate/security.md#certificates), which is in the last
            quarter of its life.
            """,
            """
            Run `storage auth renew` on the machine that uses the identity, or `storage auth rm NAME` if nobody needs it
            any more.
            """
        );

    public static HealthCode CertificateExpired { get; } =
        Error(
            "CERTIFICATE_EXPIRED",
            Network,
            "A node's certificate has ended, so the node can make no new connections.",
            """
            A node that was switched off gets a new one when it starts. On a running node, run `storage auth renew`. If
            the node is [dead for good](../operate/lost-node.md#the-node-is-dead-for-good), remove it.
            """
        );

    public static HealthCode AuthorityReplacing { get; } =
        Warning(
            "AUTHORITY_REPLACING",
            Network,
            """
            Somebody has begun to [replace the certificate authority](../operate/authority.md), and the old one is still
            trusted.
            """,
            """
            The details name the identities that have not followed the last step: start their nodes, or run
            `storage auth renew` where they are used. Then take the next step, which `storage authority status` names.
            """
        );

    public static HealthCode AuthorityStillTrusted { get; } =
        Warning(
            "AUTHORITY_STILL_TRUSTED",
            Network,
            "The cluster has dropped an authority, but some identities' folders still trust it.",
            """
            Run `storage auth renew` where they are used, and restart or migrate their guests. Withdraw an unused one
            with `storage auth rm`.
            """
        );

    public static HealthCode DaemonNodeRights { get; } =
        Warning(
            "DAEMON_NODE_RIGHTS",
            Network,
            "OSDs or gateways still run with their node's identity, so whoever breaks into one has the node's rights.",
            "Run `storage upgrade next` on each node that the details name."
        );

    public static HealthCode MirrorUnchecked { get; } =
        Warning(
            "MIRROR_UNCHECKED",
            Sites,
            """
            The leading monitor has just started, and does not know yet whether the other site has taken over meanwhile.
            """,
            "Wait a few seconds, and start no guests on mirrored volumes until the warning has gone."
        );

    public static HealthCode MirrorLate { get; } =
        Warning(
            "MIRROR_LATE",
            Sites,
            """
            The copy of a [mirrored volume](../operate/sites.md#mirrors) is older than promised, so a failover would
            lose more writes than planned.
            """,
            """
            Run `storage mirror status` at both sites, and look for a paused mirror, or a link that is cut or too slow.
            """
        );

    public static HealthCode MirrorFailing { get; } =
        Warning(
            "MIRROR_FAILING",
            Sites,
            "The work of a mirror fails again and again.",
            "Run `storage mirror status` at both sites to see the error."
        );

    public static HealthCode MirrorSplit { get; } =
        Error(
            "MIRROR_SPLIT",
            Sites,
            "Both sites have written to a mirrored volume, as happens after a forced failover.",
            """
            Decide which site's writes to give up, and run `storage mirror demote` and `storage mirror resync` there.
            [A site is lost](../operate/disaster.md) has the steps.
            """
        );

    public static HealthCode SiteLost { get; } =
        Warning(
            "SITE_LOST",
            Sites,
            """
            A [stretched cluster](../operate/sites.md#stretched-cluster) has lost a site, and writes only at the other
            one.
            """,
            """
            The site comes back by itself when one of its monitors answers steadily. If it is gone for good, run
            `storage cluster stretch disable`.
            """
        );

    public static HealthCode SiteFilling { get; } =
        Warning(
            "SITE_FILLING",
            Sites,
            """
            A stretched cluster is still copying data to one of its sites, so the loss of the other site would stop
            clients.
            """,
            "Wait; `storage status` shows the progress."
        );

    public static HealthCode SiteLayout { get; } =
        Warning(
            "SITE_LAYOUT",
            Sites,
            "A stretched cluster would not survive the loss of a site.",
            """
            The details say why: a site has too few hosts or not its half of the monitors, the tiebreaker is at one of
            the sites, or an OSD is at neither. Correct that. To name another tiebreaker, run
            `storage cluster stretch enable` again.
            """
        );
#pragma warning restore CS1591

    /// <summary>All codes, in the order of the manual's page.</summary>
    public static IReadOnlyList<HealthCode> All => s_declared;

    /// <summary>All codes, in the order of their names.</summary>
    public static IEnumerable<HealthCode> ByName => s_declared.OrderBy(code => code.Name, StringComparer.Ordinal);

    /// <summary>Finds a code by its exact name.</summary>
    /// <returns>Null if there is none. A monitor of another release may raise such a code.</returns>
    public static HealthCode? Find(string name) => s_declared.Find(code => code.Name == name);

    /// <summary>Checks a name that an operator has written.</summary>
    /// <returns>What is wrong, with the nearest name there is; null if the name is a code's.</returns>
    public static string? Judge(string name) =>
        Find(name) is null
            ? $"there is no health check '{name}'{NearestName.Suggest(name, ByName.Select(code => code.Name))}"
            : null;

    private static HealthCode Warning(string name, string group, string meaning, string remedy) =>
        Declare(new HealthCode(name, group, HealthLevel.Warn, meaning, remedy));

    private static HealthCode Error(string name, string group, string meaning, string remedy) =>
        Declare(new HealthCode(name, group, HealthLevel.Error, meaning, remedy));

    private static HealthCode Declare(HealthCode code)
    {
        s_declared.Add(code);
        return code;
    }
}
