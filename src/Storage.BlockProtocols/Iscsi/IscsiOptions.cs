namespace Storage.Iscsi;

/// <summary>Settings of an <see cref="IscsiServer"/>.</summary>
public sealed record IscsiOptions
{
    /// <summary>Bytes that the commands of each connection may hold whatever the others do, so that small ones never
    /// wait for large ones. Default 256 KiB.</summary>
    public long OwnBytesPerConnection { get; init; } = 256 << 10;

    /// <summary>Bytes that the commands of one connection may hold until the host has taken the answers. Further
    /// commands wait. Default 64 MiB.</summary>
    public long MaxBytesPerConnection { get; init; } = 64L << 20;

    /// <summary>Bytes of unsolicited data that the waiting commands of all connections may hold, beyond
    /// <see cref="OwnBytesPerConnection"/> for each. A write that would need more ends with TASK SET FULL, and the host
    /// sends it again. Default 64 MiB.</summary>
    public long MaxUnsolicitedBytes { get; init; } = 64L << 20;

    /// <summary>Commands that a session may have outstanding: the width of the CmdSN window. Default 128.</summary>
    public int QueueDepth { get; init; } = 128;

    /// <summary>Connections at once. One more takes the place of the oldest that has not logged in to a target, or is
    /// closed. The hosts of one tenant may have half of them. Default 1024.</summary>
    public int MaxConnections { get; init; } = 1024;

    /// <summary>The names of this machine. Hosts on loopback match attachments by them.</summary>
    public IReadOnlyList<string> HostNames { get; init; } = [];

    /// <summary>How long a host may take to log in. Default 30 s.</summary>
    public TimeSpan LoginTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How long a host may be silent, in spite of a ping, while one of its writes is outstanding. With the
    /// settings that <c>storage target add</c> prints, Linux may change its path 4 s after it has last sent something.
    /// Default 3 s.</summary>
    public TimeSpan SilenceTimeout { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>How often hosts are checked. A host that was silent for one period gets a ping, and after three it is
    /// disconnected. So is a host that withholds data or takes no answers for ten periods, or that moves less than
    /// 32 KiB a second for one period while others wait for its memory. Default 10 s.</summary>
    public TimeSpan WatchPeriod { get; init; } = TimeSpan.FromSeconds(10);
}
