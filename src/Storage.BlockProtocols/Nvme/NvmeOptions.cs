namespace Storage.Nvme;

/// <summary>Settings of an <see cref="NvmeServer"/>.</summary>
public sealed record NvmeOptions
{
    /// <summary>Connections at once; each queue is one. One more takes the place of the oldest that belongs to no
    /// allowed host, or is closed. Default 2048.</summary>
    public int MaxConnections { get; init; } = 2048;

    /// <summary>The names of this machine. Hosts on loopback match attachments by them.</summary>
    public IReadOnlyList<string> HostNames { get; init; } = [];

    /// <summary>How long a host may take to connect and authenticate a queue. Default 30 s.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How long a host may stand still in the middle of a command while others wait for the memory that it
    /// holds. While nobody waits, ten times as long is allowed. Default 30 s.</summary>
    public TimeSpan StallTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How long the first of two fused commands waits for the second. Default 5 s.</summary>
    public TimeSpan FusedTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long an admin queue stays after its host has closed an I/O queue. Linux closes the I/O queues
    /// first, and then shuts the controller down through the admin queue. Default 10 s.</summary>
    public TimeSpan ShutdownGrace { get; init; } = TimeSpan.FromSeconds(10);
}

/// <summary>The limits that controllers announce and enforce.</summary>
public static class NvmeLimits
{
    /// <summary>MDTS: bytes of data of one command.</summary>
    public const int LongestTransfer = 1 << 20;

    /// <summary>Bytes of data of one command to a discovery controller, which anybody may connect to.</summary>
    public const int LongestDiscoveryTransfer = 128 << 10;

    /// <summary>Bytes of data in a command's capsule, and of any fabrics command.</summary>
    public const int LongestCapsuleData = 8 << 10;

    /// <summary>Entries of a queue.</summary>
    public const int QueueSize = 128;

    /// <summary>I/O queues of a controller. One thread serves them all, so more would only cost connections.</summary>
    public const int IoQueues = 4;

    /// <summary>Controllers that one host may have for one subsystem at one gateway.</summary>
    public const int ControllersPerHost = 16;

    /// <summary>Controllers of one subsystem at one gateway, which is the size of a portal's range of ids.</summary>
    public const int ControllersPerPortal = 256;

    /// <summary>Event requests that a host may have outstanding.</summary>
    public const int AsyncEventRequests = 4;
}
