namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_space = new("Space");

    public static HealthCode OsdNearFull { get; } =
        s_space.Warning(
            "OSD_NEARFULL",
            "An OSD is 85 % full.",
            """
            Add disks or delete data before writes fail. If `storage osd df` shows that other OSDs have much room, check
            that the [balancer](../operate/pools.md#pgs-and-balance) is on.
            """
        );

    public static HealthCode HostLossNoRoom { get; } =
        s_space.Warning(
            "HOST_LOSS_NO_ROOM",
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
        s_space.Warning(
            "OSD_BACKFILLFULL",
            "An OSD is 90 % full, and takes no more data from other OSDs. Clients can still write to it.",
            "Add disks, or move some of its data to the others, for example with `storage osd reweight N 0.9`."
        );

    public static HealthCode OsdFull { get; } =
        s_space.Error(
            "OSD_FULL",
            "An OSD is 95 % full, and [writes that need new space fail](../operate/operations.md#full-disks).",
            """
            Delete data, which still works, or add disks. Removed volumes keep their space until you purge them from the
            [trash](../use/volumes.md#trash).
            """
        );

    public static HealthCode OsdDatabaseLow { get; } =
        s_space.Warning(
            "OSD_DATABASE_LOW",
            "An OSD has little room for the database in which it keeps its metadata.",
            """
            Free space in that file system, or move data away with `storage osd reweight N 0.9`. See
            [Room for the database](../operate/operations.md#room-for-the-database).
            """
        );

    public static HealthCode OsdDatabaseFull { get; } =
        s_space.Warning(
            "OSD_DATABASE_FULL",
            """
            An OSD has no room left for its database. The OSD is marked down if the other copies suffice. If they do
            not, it stays and refuses new data, and the code is an error.
            """,
            "[Room for the database](../operate/operations.md#room-for-the-database) has the steps."
        );

    public static HealthCode PoolNearFull { get; } =
        s_space.Warning(
            "POOL_NEARFULL",
            "A pool has reached 90 % of its quota.",
            "Delete data, or raise `quota_objects` or `quota_bytes`, as in `storage pool set POOL quota_bytes SIZE`."
        );

    public static HealthCode ShareNearFull { get; } =
        s_space.Warning(
            "SHARE_NEARFULL",
            "The files of a share take 90 % of it or more. When it is full, its clients' writes fail with `ENOSPC`.",
            "Remove files, or make the share larger with `storage share resize SHARE SIZE`. It may stay mounted."
        );

    public static HealthCode PoolFull { get; } =
        s_space.Warning(
            "POOL_FULL",
            "Writes to a pool fail.",
            """
            As a warning, the code means that the pool has reached its quota: raise the quota or delete data. As an
            error, it means that a part of the pool lies on full OSDs: see [OSD_FULL](#osd_full).
            """
        );
}
