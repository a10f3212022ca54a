namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_pools = new("Pools and tiers");

    public static HealthCode PoolNoRedundancy { get; } =
        s_pools.Warning(
            "POOL_NO_REDUNDANCY",
            "A pool keeps only one copy, so the loss of any of its disks loses data.",
            "Run `storage pool set POOL redundancy 3`, or mute the code if the data may be lost."
        );

    public static HealthCode PoolFailureDomain { get; } =
        s_pools.Warning(
            "POOL_FAILURE_DOMAIN",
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
        s_pools.Warning(
            "POOL_TOO_FEW_PGS",
            "A pool whose `pg_autoscale_mode` is `warn` should have at least twice as many PGs.",
            "Run `storage pool set POOL pg_autoscale_mode on`, or set `pg_num` to the number in the details."
        );

    public static HealthCode PoolUnevenLoad { get; } =
        s_pools.Warning(
            "POOL_UNEVEN_LOAD",
            """
            A pool in use has too few PGs for its OSDs, or they lie so unevenly that the busiest OSD limits its speed.
            The cluster was made by release 1.5 or older, so the monitors wait for your word before they move its data.
            """,
            """
            Run `storage config set mon mon_spread_load on`, and `storage balancer on` if the balancer is off. The data
            then [moves while the pool serves](../operate/pools.md#pgs-and-balance). If you set `mon_spread_load` to
            `off`, everything stays where it is and the check ends.
            """
        );

    public static HealthCode TierMovesPaused { get; } =
        s_pools.Warning(
            "TIER_MOVES_PAUSED",
            """
            Somebody has paused the moves between a pool's tiers, which also holds up a drain or a change of redundancy.
            """,
            "Run `storage pool tier resume POOL`."
        );

    public static HealthCode TierDrainNoRoom { get; } =
        s_pools.Warning(
            "TIER_DRAIN_NO_ROOM",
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
        s_pools.Warning(
            "TIER_DRAIN_STALLED",
            """
            A drain or a change of redundancy makes no progress. Either a flag stops all moves, or an object cannot
            move, such as one that is too large for an erasure code.
            """,
            """
            The details name the flag or one object of each PG, and say what to do. The OSDs then try again within about
            20 minutes.
            """
        );
}
