namespace Storage.Cluster;

#pragma warning disable CS1591 // each declaration has the code's meaning
public static partial class HealthCodes
{
    private static readonly HealthCodeGroup s_network = new("Network and security");

    public static HealthCode ClusterNetworkDown { get; } =
        s_network.Warning(
            "CLUSTER_NETWORK_DOWN",
            "Some OSDs cannot use the [second network](../operate/networks.md#a-second-network-for-copies). They "
                + "send copies and recovery over the first one, which clients share.",
            "Check the named hosts' addresses, cables, firewalls and MTU in that network. The OSDs return to it by "
                + "themselves."
        );

    public static HealthCode NetworkLinkBad { get; } =
        s_network.Warning(
            "NETWORK_LINK_BAD",
            "A link loses packets, drops large frames, or carries nothing between two OSDs that both run.",
            "Check routes and firewalls, compare the MTU of the hosts and switches, and look for errors with "
                + "`ip -s link`. A busy machine does not count as a bad link. A link counts as bad until about 40 "
                + "seconds after its last losses, so an OSD may still be marked down in that time.\n\n"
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
        s_network.Warning(
            "NETWORK_INSECURE",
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
        s_network.Warning(
            "POOL_UNPROTECTED",
            """
            A storage class of S3 uses a pool that is not marked as a pool of S3, so identities with rights to volumes
            or objects may reach the data of S3 users.
            """,
            "Run `storage pool set POOL application object`."
        );

    public static HealthCode CertificateExpiring { get; } =
        s_network.Warning(
            "CERTIFICATE_EXPIRING",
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
        s_network.Error(
            "CERTIFICATE_EXPIRED",
            "A node's certificate has ended, so the node can make no new connections.",
            """
            A node that was switched off gets a new one when it starts. On a running node, run `storage auth renew`. If
            the node is [dead for good](../operate/lost-node.md#the-node-is-dead-for-good), remove it.
            """
        );

    public static HealthCode AuthorityReplacing { get; } =
        s_network.Warning(
            "AUTHORITY_REPLACING",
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
        s_network.Warning(
            "AUTHORITY_STILL_TRUSTED",
            "The cluster has dropped an authority, but some identities' folders still trust it.",
            """
            Run `storage auth renew` where they are used, and restart or migrate their guests. Withdraw an unused one
            with `storage auth rm NAME`.
            """
        );

    public static HealthCode DaemonNodeRights { get; } =
        s_network.Warning(
            "DAEMON_NODE_RIGHTS",
            "OSDs or gateways still run with their node's identity, so whoever breaks into one has the node's rights.",
            "Run `storage upgrade next` on each node that the details name."
        );
}
