namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_data = new("Data");

    public static HealthCode PgDegraded { get; } =
        s_data.Warning(
            "PG_DEGRADED",
            "Some data has fewer copies or shards than its pool asks for, usually because an OSD is down.",
            """
            The cluster restores them by itself, and `storage status` shows the progress. If there is none, start the
            OSDs that are down, or add a host: the pool may have no
            [failure domain](../operate/pools.md#failure-domains) left for another copy.
            """
        );

    public static HealthCode PgAvailability { get; } =
        s_data.Warning(
            "PG_AVAILABILITY",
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
        s_data.Warning(
            "PG_BACKFILL_FULL",
            "The cluster cannot move a PG to its new OSD, because that OSD is too full.",
            "See [OSD_BACKFILLFULL](#osd_backfillfull)."
        );

    public static HealthCode PgRecoveryFull { get; } =
        s_data.Error(
            "PG_RECOVERY_FULL",
            "The cluster cannot restore missing copies, because they would take an OSD past 90 %.",
            """
            Delete data or add OSDs: see [Full disks](../operate/operations.md#full-disks). The former copies of a
            degraded PG stay until it is whole, and deletions do not reach them. So only a further OSD may help.
            """
        );

    public static HealthCode PgDamaged { get; } =
        s_data.Error(
            "PG_DAMAGED",
            "A scrub has found copies that differ, and has not repaired them.",
            """
            `storage pg list-inconsistent PG` names the objects, and `storage pg repair PG` replaces the copies that are
            certainly bad. [Damaged data](../operate/damaged-data.md) tells what to do if that is not enough. A repair
            waits until the PG is clean. If a disk of the PG keeps failing or has lost writes, health names that disk
            first, but the bad copies may be on another one.
            """
        );

    public static HealthCode OsdScrubErrors { get; } =
        s_data.Error(
            "OSD_SCRUB_ERRORS",
            "The check counts the differences that scrubs have found.",
            "It always comes with [PG_DAMAGED](#pg_damaged), which tells what to do."
        );

    public static HealthCode DataLost { get; } =
        s_data.Error(
            "DATA_LOST",
            "Some bytes were destroyed in more copies or shards than their pool survives, and read as an I/O error.",
            """
            `storage lost ls` names them by volume and offset, or by bucket and key. The check ends when they are
            [written again or deleted](../operate/damaged-data.md#lost-data). The metric `storage_objects_lost` counts
            their objects.
            """
        );

    public static HealthCode BucketIndexLost { get; } =
        s_data.Error(
            "BUCKET_INDEX_LOST",
            """
            A shard of a bucket's index is lost or has gone back to an older version, or both places of a record of S3
            have. Requests for those keys, and listings that include them, answer errors.
            """,
            """
            `storage lost ls` names the buckets and the ranges of keys. The check ends when you
            [accept the loss](../operate/damaged-data.md#a-lost-index). It may begin and end up to 30 seconds late.
            """
        );

    public static HealthCode ObjectUnfound { get; } =
        s_data.Error(
            "OBJECT_UNFOUND",
            "No running OSD has the newest version of some objects, or too few shards of it are left.",
            """
            `storage pg query PG` names the OSDs that may have it: start them.
            [Give the objects up](../operate/damaged-data.md) only if those OSDs are gone for good.
            """
        );

    public static HealthCode ObjectOutdated { get; } =
        s_data.Error(
            "OBJECT_OUTDATED",
            """
            A PG went on from disks that had forgotten acknowledged writes, and changed some of their objects again
            before an OSD with those writes returned.
            """,
            """
            These objects can be read, but lack the forgotten writes. `storage lost ls` names them.
            [Check or restore that data, and accept it](../operate/damaged-data.md#disks-that-come-back-older).
            """
        );

    public static HealthCode PgLogLost { get; } =
        s_data.Error(
            "PG_LOG_LOST",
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
        s_data.Warning(
            "PG_PLACEMENT",
            """
            Some data still lies where its pool's rule does not allow it: with too many copies in one host, rack, site
            or device, or on another device class. This follows the move of a host or a disk, and a change of a rule or
            a class. It ends when the data has moved.
            """,
            "If nothing moves, look for the flags `norebalance` and `nobackfill`, and for full OSDs."
        );

    public static HealthCode PgSharedDevice { get; } =
        s_data.Warning(
            "PG_SHARED_DEVICE",
            """
            Two copies of some PGs lie on OSDs that [share a device](../operate/nodes.md#several-osds-on-one-nvme), so
            one failure would take both.
            """,
            "Add an OSD on another device."
        );
}
