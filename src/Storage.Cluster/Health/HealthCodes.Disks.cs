namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_disks = new("OSDs and disks");

    public static HealthCode OsdDown { get; } =
        s_disks.Warning(
            "OSD_DOWN",
            "An OSD does not run, or the others cannot reach it. Clients use the other copies of its data.",
            """
            The details name its host: read the OSD's log there, and run `storage node start`. If the disk is dead,
            [replace it](../operate/nodes.md#disks). If the process runs but its log is silent, read the kernel's log: a
            hanging device of its database can stop it wholly.
            """
        );

    public static HealthCode OsdOut { get; } =
        s_disks.Warning(
            "OSD_OUT",
            """
            An OSD was down for ten minutes, so the monitors have marked it out, and the cluster rebuilds its data on
            other OSDs.
            """,
            """
            Start the OSD again, [replace its disk](../operate/nodes.md#disks), or give it up with
            `storage osd rm N`.
            """
        );

    public static HealthCode TooFewOsds { get; } =
        s_disks.Warning(
            "TOO_FEW_OSDS",
            """
            A pool needs more OSDs for its copies or shards than the cluster has in use. This is normal while you
            install a cluster.
            """,
            "Add disks with `storage osd add`, or take OSDs back into use with `storage osd in N`."
        );

    public static HealthCode OsdMapFlags { get; } =
        s_disks.Warning(
            "OSDMAP_FLAGS",
            "Somebody has set a flag such as `noout`, which stops a part of the cluster's automatic work.",
            "When the maintenance is over, run `storage osd unset FLAG`."
        );

    public static HealthCode HostMaintenance { get; } =
        s_disks.Warning(
            "HOST_MAINTENANCE",
            "A host is [in maintenance](../operate/operations.md#maintenance-of-a-node), so the monitors do not mark "
                + "its OSDs out, and its data has fewer copies while they are down.",
            "When the work is done, run `storage node maintenance exit HOST`. If the host stays away, add `--now`."
        );

    public static HealthCode HostDraining { get; } =
        s_disks.Warning(
            "HOST_DRAINING",
            "The [removal of a host](../operate/nodes.md#removing-a-node) has begun and has not ended, so its disks "
                + "take no data.",
            "If the command no longer runs, finish it with `storage node rm HOST`. To keep the host, run "
                + "`storage node rm HOST --cancel`."
        );

    public static HealthCode DiskKeyNotExported { get; } =
        s_disks.Warning(
            "DISK_KEY_NOT_EXPORTED",
            "Only the monitors have the key of the [encrypted disks](../operate/nodes.md#encrypted-disks). If all "
                + "monitors were lost, the data on those disks would be lost too.",
            "Run `storage cluster export FILE`, and keep that file and its passphrase away from the cluster."
        );

    public static HealthCode DiskKeyMissing { get; } =
        s_disks.Error(
            "DISK_KEY_MISSING",
            "The monitors were rebuilt without the key of some encrypted OSDs. Each of them is lost when its "
                + "node reboots.",
            "Run `storage osd unlock --export FILE` on a node with a monitor. Without an export, reboot no node, "
                + "and give those OSDs a new store, one after the other, with `storage osd replace N --device DISK "
                + "--wipe`."
        );

    public static HealthCode KeyStoreUnreachable { get; } =
        s_disks.Warning(
            "KEY_STORE_UNREACHABLE",
            "The key command does not give the [secret that wraps the cluster's keys](../operate/keys.md). Open disks "
                + "go on, but the OSDs in the details would not start after a boot. An S3 gateway in the details "
                + "refuses encrypted objects, unless it has got the secret since its start; health cannot tell which.",
            "Reboot no node. Run `storage keys check` on a node of the details, which shows what the command says, "
                + "and bring the key store or the node's credential back. What waits for the secret then starts by "
                + "itself. If the secret is lost for good, run `storage keys unwrap --export FILE`."
        );

    public static HealthCode KeyChangeUnfinished { get; } =
        s_disks.Warning(
            "KEY_CHANGE_UNFINISHED",
            "The cluster's [keys were wrapped or replaced](../operate/keys.md), and a step is still open. Until it is "
                + "taken, a former key may open data, or no export may be able to bring the keys back.",
            "Each detail names its step. Nodes take theirs by themselves within two minutes, if they run systemd."
        );

    public static HealthCode OsdDiskFailing { get; } =
        s_disks.Warning(
            "OSD_DISK_FAILING",
            "A disk's SMART data says that [the disk is failing](../operate/operations.md#dying-disks).",
            "Run `storage osd out N` for its OSDs while the disk can still be read, and then replace it."
        );

    public static HealthCode OsdDiskErrors { get; } =
        s_disks.Warning(
            "OSD_DISK_ERRORS",
            """
            A device of an OSD keeps failing reads, cannot read what was just repaired, or has ended the OSD more than
            once by failing a write. The monitors [set the OSD aside](../operate/operations.md#hanging-and-slow-disks)
            in all pools that can spare it, and the details name the others.
            """,
            """
            Read the kernel's log on its host. Run `storage osd out N` and replace the disk. If you have removed another
            cause, `storage osd trust N` takes the OSD back.
            """
        );

    public static HealthCode OsdDiskHung { get; } =
        s_disks.Warning(
            "OSD_DISK_HUNG",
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
        s_disks.Warning(
            "OSD_DISK_SLOW",
            """
            A device of an OSD is far slower than the others of its class, or stalls again and again. The monitors
            [set the OSD aside](../operate/operations.md#hanging-and-slow-disks) in all pools that can spare it, and the
            details name the others.
            """,
            "Run `storage osd out N` and replace the disk. If the disk is sound, `storage osd trust N` takes it back."
        );

    public static HealthCode OsdReadErrors { get; } =
        s_disks.Warning(
            "OSD_READ_ERRORS",
            """
            An OSD has found blocks that it cannot read or whose checksums are wrong, and has not repaired them yet. It
            repairs them by itself while another copy is good.
            """,
            "If the warning stays, `storage pg list-inconsistent PG` names the objects."
        );

    public static HealthCode OsdStoreDamaged { get; } =
        s_disks.Warning(
            "OSD_STORE_DAMAGED",
            """
            An OSD has found [damage in the files that its next start needs](../operate/operations.md#damaged-files),
            and could not mend it. The OSD may stop at any time, and none of its PGs counts as verified.
            """,
            """
            Do not restart the OSD while it runs. Run `storage osd out N`, wait until its data has moved, and make it
            anew with `storage osd replace N --device DISK --wipe`. If no other OSD can take the data, replace it at
            once, but one OSD at a time.
            """
        );

    public static HealthCode OsdLostWrites { get; } =
        s_disks.Warning(
            "OSD_LOST_WRITES",
            """
            An OSD has started without writes that its disk had confirmed: its journal is damaged, a volatile cache has
            lost them in a power cut, or the OSD was restored from an older copy. It takes the writes from the other
            copies, and the warning ends when all its data has been compared with them.
            """,
            """
            Unless you have restored the OSD yourself, switch the disk's write cache off or replace the disk.

            If no other running OSD can confirm a PG's last writes, the PG stays `down`, and `storage pg query PG` names
            the OSDs that it waits for. Start them. If they are gone for good,
            `storage osd lost N --yes-i-really-mean-it` gives up what only they had. If the PG waits
            for the damaged OSD itself, stop that OSD, declare it lost, and start it again.
            The PG then serves the older data.
            """
        );

    public static HealthCode OsdTooManyRepairs { get; } =
        s_disks.Warning(
            "OSD_TOO_MANY_REPAIRS",
            "An OSD has repaired ten or more read errors since it started, so its disk is probably failing.",
            """
            Mark the OSD out and replace the disk. If the cause was something else and you have removed it, run
            `storage osd clear-errors N`.
            """
        );

    public static HealthCode OsdNotConverted { get; } =
        s_disks.Warning(
            "OSD_NOT_CONVERTED",
            "An OSD of an old release has its database on the node's system disk, and would be lost with that disk.",
            "[Convert it](../operate/upgrading-from-1.3.md#convert-old-disks), or mute the code to accept the risk."
        );

    public static HealthCode OsdMemoryLow { get; } =
        s_disks.Warning(
            "OSD_MEMORY_LOW",
            """
            For five minutes, an OSD has had at least 200 requests a second, and most of them have read its database
            because [its memory](../operate/nodes.md#the-memory-of-osds) cannot cache their metadata. Such requests are
            slower, but no data is at risk. The warning ends when the OSD gets more memory, or after 15 minutes with
            few such requests.
            """,
            """
            If the host has memory to spare, run the command in the details, such as
            `storage config set osd.3 osd_memory_target 8GiB`. Otherwise add memory to the host, or mute the warning.
            """
        );

    public static HealthCode OsdMemoryOvercommitted { get; } =
        s_disks.Warning(
            "OSD_MEMORY_OVERCOMMITTED",
            """
            The [memory targets](../operate/nodes.md#the-memory-of-osds) of a host's running OSDs add up to more than
            the host has. When their caches have filled, the host swaps, or its kernel kills OSDs or guests.
            """,
            """
            Lower the targets with the commands in the details, such as
            `storage config set osd.3 osd_memory_target 4096MiB`, or add memory to the host.
            """
        );

    public static HealthCode OsdReadCacheFailing { get; } =
        s_disks.Warning(
            "OSD_READ_CACHE_FAILING",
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
        s_disks.Warning(
            "FAST_DEVICE_DOWN",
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
        s_disks.Warning(
            "SLOW_OPS",
            "Clients' operations have waited in an OSD for more than ten seconds.",
            """
            `storage ops slow` shows what each one waits for, and `storage osd perf` shows a disk that is slower than
            the others.
            """
        );
}
