namespace Storage.Hosting.Flight;

/// <summary>What a <see cref="FlightRecord"/> tells. The numbers are stored, so none is ever used twice.</summary>
public enum FlightKind : byte
{
    /// <summary>The daemon begins to start. A is its process id.</summary>
    Started = 1,

    /// <summary>The daemon has stopped in order.</summary>
    Stopped = 2,

    /// <summary>The daemon cannot go on. A is a <see cref="FailureCause"/>.</summary>
    Failed = 3,

    /// <summary>Its loop runs. There is one of these each second, so the last one dates a kill.</summary>
    Alive = 4,

    /// <summary>Its loop has stood still for A milliseconds, until now.</summary>
    Stalled = 5,

    /// <summary>A records never reached the file, because the disk was too slow or had failed.</summary>
    Dropped = 6,

    /// <summary>It has a new map.</summary>
    Map = 7,

    /// <summary>The map shows a new life of OSD A.</summary>
    OsdUp = 10,

    /// <summary>The map shows OSD A down. B is 1 if the OSD has asked for that.</summary>
    OsdDown = 11,

    /// <summary>OSD A has the weight B, where 65536 is full and 0 is out. C is the weight before.</summary>
    OsdWeight = 12,

    /// <summary>The cluster's flags are A.</summary>
    Flags = 13,

    /// <summary>Pool A has the size B, where it had C.</summary>
    PoolSize = 14,

    /// <summary>Pool A has the min_size B, where it had C.</summary>
    PoolMinSize = 15,

    /// <summary>Pool A has B PGs, where it had C.</summary>
    PoolGroups = 16,

    /// <summary>A monitor follows monitor A in term B. A is 0 if it knows no leader; C is 1 if it leads.</summary>
    Leader = 17,

    /// <summary>In the last second an OSD answered A reads and B writes. Its commits took C microseconds on average,
    /// and D operations are under way.</summary>
    Load = 20,

    /// <summary>A PG of pool A has entered a phase. B holds the PG's number in its upper half and the phase's
    /// <see cref="NameCodes{T}"/> in its lower half. The copy's newest write is C'D.</summary>
    GroupPhase = 21,

    /// <summary>In the last second an OSD took the rare path with the code A, B times.</summary>
    RarePath = 22,

    /// <summary>An OSD reports OSD A, which has been silent for C milliseconds. B is 1 if its port refuses
    /// connections.</summary>
    PeerReported = 23,

    /// <summary>An OSD hears OSD A again.</summary>
    PeerHeard = 24,

    /// <summary>A is 1 if an OSD has a connection to a monitor now, and 0 if it has lost it.</summary>
    MonitorLink = 25,

    /// <summary>In the last second an OSD found A objects damaged on its disk.</summary>
    Damage = 26,

    /// <summary>An operation of a gateway has waited A milliseconds for an OSD, and B operations wait now.</summary>
    ClientWait = 30,
}

/// <summary>Why a daemon could not go on. The numbers are stored.</summary>
public enum FailureCause
{
    /// <summary>None of the others; the log tells.</summary>
    Other = 0,

    /// <summary>One of the program's assertions has failed.</summary>
    Assertion = 1,

    /// <summary>A disk or a file has failed.</summary>
    Disk = 2,
}

/// <summary>One event in a daemon's life. It holds only numbers, so no name and no data of a user can get in.</summary>
/// <param name="UnixMicroseconds">When it happened, by the clock of the daemon's machine.</param>
/// <param name="Kind">What happened; it says what the values mean.</param>
/// <param name="Epoch">The epoch of the map that the event belongs to; 0 for none.</param>
/// <param name="A">The first value.</param>
/// <param name="B">The second value.</param>
/// <param name="C">The third value.</param>
/// <param name="D">The fourth value.</param>
public readonly record struct FlightRecord(
    long UnixMicroseconds,
    FlightKind Kind,
    uint Epoch = 0,
    long A = 0,
    long B = 0,
    long C = 0,
    long D = 0
)
{
    /// <summary>This machine's clock, in microseconds since the Unix epoch.</summary>
    public static long Now => (DateTime.UtcNow - DateTime.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;

    /// <summary>Whether a time lies between the years 1970 and 2255. Sums of a few such times cannot overflow.
    /// </summary>
    public static bool IsTime(long unixMicroseconds) => unixMicroseconds is >= 0 and < 1L << 53;
}
