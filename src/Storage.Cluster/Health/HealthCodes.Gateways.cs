namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_gateways = new("Gateways, jobs and buckets");

    public static HealthCode GatewayDown { get; } =
        s_gateways.Warning(
            "GATEWAY_DOWN",
            """
            A block gateway or an S3 gateway has not reported for six seconds. Clients that know only this gateway wait.
            """,
            """
            Run `storage node start` on its node. systemd restarts a daemon that ends, but not one that hangs, so if the
            process still runs, restart its unit. If the gateway is gone for good, run `storage gateway rm NAME`.
            """
        );

    public static HealthCode SharedAddressAstray { get; } =
        s_gateways.Warning(
            "SHARED_ADDRESS_ASTRAY",
            """
            For 15 seconds, a [shared address](../operate/networks.md#one-address-for-several-gateways) has been held by
            no node with a running gateway, or by several nodes. Its clients wait, or lose their connections.
            """,
            """
            Check with `systemctl status keepalived` that it runs on those nodes, and let VRRP (IP protocol 112) through
            between them. If you have given the address up, restart the gateways that the details name.
            """
        );

    public static HealthCode PortalUnavailable { get; } =
        s_gateways.Warning(
            "PORTAL_UNAVAILABLE",
            "A block gateway cannot listen for iSCSI or NVMe/TCP, usually because another program has the port.",
            """
            `ss -ltnp` names that program. End it, and the gateway takes the port by itself; or
            [give the gateway another address](../operate/gateways.md#iscsi-and-nvmetcp). If the details name a
            vhost socket, repair its folder and restart the gateway.
            """
        );

    public static HealthCode PathsContended { get; } =
        s_gateways.Warning(
            "PATHS_CONTENDED",
            "Hosts have used a disk through several gateways at once for half a minute, which makes it slow.",
            """
            `storage target info VOLUME` lists the hosts' paths. Repair broken ones, so that all hosts reach one
            gateway, and let each host use only the [optimized path](../use/attach.md#paths-and-failover).
            """
        );

    public static HealthCode VolumeUnfinished { get; } =
        s_gateways.Warning(
            "VOLUME_UNFINISHED",
            """
            A change of a volume has stopped half-way, because its command was killed or the cluster was full. The
            volume may be closed until the change is finished.
            """,
            """
            The details name each volume, and the cause or what to do. Block gateways
            [finish most changes](../use/volumes.md#changes-that-stop-half-way) by themselves as soon as they can.
            """
        );

    public static HealthCode ClientDropped { get; } =
        s_gateways.Warning(
            "CLIENT_DROPPED",
            """
            A block gateway has ended three or more connections of one client, because the client broke the rules of
            NBD, iSCSI, NVMe/TCP, vhost-user or NFS. Such a client usually connects again and again, and its disk hangs.
            """,
            """
            The details name the client and the reason. Hold the client's version and options against the
            [tested ones](compatibility.md#clients). If a digest is wrong, check the network. If the client works with
            other servers, report the reason as a bug. The warning ends five minutes after the last such connection.
            """
        );

    public static HealthCode ShareDamaged { get; } =
        s_gateways.Error(
            "SHARE_DAMAGED",
            "A gateway has found damage in the file system of a share.",
            """
            `storage share check NAME --read-data` tells what is damaged. Remove or restore the files that it names.
            If that does not help, roll the share back to a snapshot, restore a backup, or copy what is sound into a new
            share with `storage share salvage NAME NEW`.
            """
        );

    public static HealthCode ShareUnserved { get; } =
        s_gateways.Warning(
            "SHARE_UNSERVED",
            "A block gateway cannot serve a share, for example because its port is taken or its passphrase is missing.",
            """
            The details name the cause. `ss -ltnp` names the program that has a port; end it, and the gateway takes the
            port by itself. Every block gateway needs the passphrase of an encrypted share.
            """
        );

    public static HealthCode ChoreFailing { get; } =
        s_gateways.Warning(
            "CHORE_FAILING",
            "Periodic work of a gateway or the leading monitor has kept failing for at least five minutes.",
            """
            Such work empties the trash, collects the garbage of buckets, applies their lifecycle rules, and records
            usage. The warning names the daemon, the work and the last error, and the daemon's log has the details.
            Remove the cause. The daemon tries again by itself, within an hour at most, and the warning then ends.
            A gateway also raises this check when one of its event loops has hung for 30 seconds. Restart that gateway.
            """
        );

    public static HealthCode JobFailed { get; } =
        s_gateways.Warning(
            "JOB_FAILED",
            """
            A [job](../use/jobs.md) has failed, has kept failing for a minute, or has made no progress for an hour, with
            no command waiting for it.
            """,
            """
            `storage job info JOB` shows the error. Remove the cause. A job that keeps trying then goes on by itself.
            If the job has ended, repeat the request; its warning ends after a day, or with `storage job cancel JOB`.
            A job that hangs has no error: look for other warnings about its pools, and check its backup target.
            """
        );

    public static HealthCode ScheduleMissed { get; } =
        s_gateways.Warning(
            "SCHEDULE_MISSED",
            "A scheduled snapshot or backup is overdue or keeps failing.",
            """
            Gateways run the schedules, so check with `storage gateway ls` that one is up. `storage schedule ls` shows
            what has failed.
            """
        );

    public static HealthCode ScheduleNotFrozen { get; } =
        s_gateways.Warning(
            "SCHEDULE_NOT_FROZEN",
            """
            The last run of a schedule could not [freeze a guest](../use/backups.md#freeze-the-guest), so its snapshot
            or backup is only crash-consistent.
            """,
            """
            The details name the cause. Usually the guest lacks `qemu-guest-agent`, or `storage-libvirt.service` does
            not run on its hypervisor. The next run that freezes ends the warning.
            """
        );

    public static HealthCode ProtectionLapsed { get; } =
        s_gateways.Warning(
            "PROTECTION_LAPSED",
            """
            A volume [has lost the schedule or mirror](../use/backups.md#is-every-volume-protected) that it, or a former
            volume of its name, had.
            """,
            """
            The details name the cause. Mend it, or create the schedule again with `--replace`. If the lapse is
            intended, run `storage volume accept-lapse VOLUME`.
            """
        );

    public static HealthCode BucketWorkUnfinished { get; } =
        s_gateways.Warning(
            "BUCKET_WORK_UNFINISHED",
            "The removal of a bucket, or the resharding of its index, has made no progress for 10 minutes.",
            """
            The bucket serves meanwhile. S3 gateways take the work up again within two hours, so check that one runs,
            and read its log.
            """
        );

    public static HealthCode BucketUncounted { get; } =
        s_gateways.Warning(
            "BUCKET_UNCOUNTED",
            "A bucket has waited for 30 minutes to have its objects counted, which quotas and usage need.",
            """
            S3 gateways do the counting, so check that one runs, and read its log. `storage s3 bucket recount BUCKET`
            counts the bucket now.
            """
        );
}
