namespace Storage.Messaging;

/// <summary>What a message is. The numbers are on the wire: never reuse one.</summary>
public enum MessageType : ushort
{
    /// <summary>Node → monitor: <see cref="MapSubscribe"/>.</summary>
    MapSubscribe = 0x100,

    /// <summary>Monitor or OSD → any: <see cref="MapUpdate"/>.</summary>
    MapUpdate = 0x101,

    /// <summary>Node → monitor: are you there, and in touch with a leader? Body: version u8. One that does not answer
    /// is left for the next.</summary>
    MonitorPing = 0x102,

    /// <summary>The answer; body: version u8.</summary>
    MonitorPong = 0x103,

    /// <summary>Client → monitor: what is the newest epoch that was committed before now? Body: version u8, a number to
    /// be sent back u64. Answered once the leader has made sure that it leads; not at all while there is
    /// none.</summary>
    NewestEpoch = 0x104,

    /// <summary>The answer; body: version u8, the number u64, epoch u32. Maps up to there come by
    /// subscription.</summary>
    NewestEpochReply = 0x105,

    /// <summary>Client → OSD before its operations, or within a <see cref="MonitorForward"/> for an OSD whose map a
    /// monitor does not know: <see cref="Messaging.MapClaim"/>.</summary>
    MapClaim = 0x106,

    /// <summary>Daemon → OSD or monitor → monitor, which sends it back. Only the length of the body matters.</summary>
    LinkProbe = 0x107,

    /// <summary>Daemon → monitor: <see cref="Links.LinkReport"/>.</summary>
    LinkReport = 0x108,

    /// <summary>Client → monitor: <see cref="Messaging.MonitorCall"/>.</summary>
    MonitorCall = 0x109,

    /// <summary>The answer, in the same form.</summary>
    MonitorCallReply = 0x10A,

    /// <summary>Daemon or client → monitor of <see cref="Cluster.FormatLevel.ClusterTime"/> or later:
    /// <see cref="TimeQuestion"/>.</summary>
    ClusterTime = 0x10B,

    /// <summary>The answer. A monitor that is cut off gives it too, so it is no sign of life.</summary>
    ClusterTimeReply = 0x10C,

    /// <summary>OSD → monitor: <see cref="OsdBoot"/>.</summary>
    OsdBoot = 0x110,

    /// <summary>OSD → monitor: <see cref="OsdFailure"/>.</summary>
    OsdFailure = 0x111,

    /// <summary>OSD → monitor: <see cref="OsdAlive"/>.</summary>
    OsdAlive = 0x112,

    /// <summary>OSD → monitor: <see cref="PgTempRequest"/>.</summary>
    PgTempRequest = 0x113,

    /// <summary>OSD → monitor: <see cref="OsdStatistics"/>, which is its sign of life too.</summary>
    OsdStatistics = 0x114,

    /// <summary>OSD → monitor: it stops now and may be marked down at once; body: OSD id (i32), epoch (u32).</summary>
    OsdStopping = 0x115,

    /// <summary>OSD → monitor, from format level 7 on: a line for the cluster's log.</summary>
    OsdWarning = 0x11D,

    /// <summary>Gateway → monitor of <see cref="Cluster.FormatLevel.Gateways"/> or later:
    /// <see cref="Messaging.GatewayReport"/>. It is answered like a <see cref="MonitorPing"/>.</summary>
    GatewayReport = 0x116,

    /// <summary>Monitor ↔ monitor: Raft.</summary>
    Raft = 0x180,

    /// <summary>Monitor → leading monitor: a message passed on from an OSD or client.</summary>
    MonitorForward = 0x181,

    /// <summary>Monitor → leading monitor: an admin request passed on.</summary>
    AdminRequest = 0x182,

    /// <summary>Leading monitor → monitor: its answer.</summary>
    AdminReply = 0x183,

    /// <summary>Monitor → monitor: what is your wall clock? Version u8, a number to be sent back i64.</summary>
    MonitorClock = 0x184,

    /// <summary>The answer: version u8, the number i64, milliseconds since 1970 UTC i64, and a
    /// <see cref="Cluster.TimeReading"/>, which older releases neither write nor read.</summary>
    MonitorClockReply = 0x185,

    /// <summary>Monitor → monitor: the cluster has removed you, and Raft has gone on without you; body: version
    /// u8.</summary>
    MonitorRemoved = 0x186,

    /// <summary>Monitor ↔ monitor: a part of a Raft message that is too long to go at once.</summary>
    RaftPart = 0x187,

    /// <summary>Within a <see cref="MonitorForward"/>: the name of a gateway that serves plain text, UTF-8.</summary>
    DaemonExposed = 0x188,

    /// <summary>Monitor → leader, between builds of format level 7: a daemon is refused, and why.</summary>
    DaemonRefused = 0x19A,

    /// <summary>Monitor → OSD or monitor, between such builds: you are a clone of a running daemon, and have to end.
    /// The body is the address of the first one, as a text.</summary>
    CloneRefused = 0x19B,

    /// <summary>Between monitors of a stretched cluster: whom the sender reaches.</summary>
    MonitorReach = 0x189,

    /// <summary>The time that it was sent at, i64.</summary>
    MonitorReachReply = 0x18A,

    /// <summary>Within a <see cref="MonitorForward"/>: a <see cref="Messaging.GatewayReport"/> that a monitor has made
    /// for a gateway of an older release.</summary>
    OlderGateway = 0x18B,

    /// <summary>Between monitors of <see cref="Cluster.FormatLevel.SickDisks"/> or later: how far the sender has come,
    /// and how well it is.</summary>
    MonitorBulletin = 0x18C,

    /// <summary>Within a <see cref="MonitorForward"/>: the name and the host of a daemon or client; its clock's error,
    /// and how far that clock is ahead of the kept time, as ticks of 100 ns, i64 each. It is sent for a wrong clock,
    /// and for every clock during a leap.</summary>
    WrongClock = 0x18D,

    /// <summary>Client → OSD: <see cref="OperationRequest"/>.</summary>
    Operation = 0x200,

    /// <summary>OSD → client: <see cref="OperationReply"/>.</summary>
    OperationReply = 0x201,

    /// <summary>OSD → client: slow down until the next <see cref="OperationReply"/>; reserved.</summary>
    OperationBackoff = 0x202,

    /// <summary>OSD → client, before the answer to an operation that has asked for it.</summary>
    OperationTrace = 0x203,

    /// <summary>OSD → client, before the answer to an operation that has asked for it:
    /// <see cref="Messaging.ShardHolders"/>.</summary>
    ShardHolders = 0x204,

    /// <summary>OSD → client: an object that was read with <see cref="OperationFlags.Watch"/> on this connection may
    /// have changed. Body: version u8.</summary>
    WatchesEnded = 0x205,

    /// <summary>OSD ↔ OSD: first number of those that Storage.Osd defines, up to 0x3FF.</summary>
    OsdPeerFirst = 0x300,

    /// <summary>Monitor → OSD: an operator's order; body: version u8, request id u64, pool i64, seed u32,
    /// <see cref="PgCommand"/> u8, argument i32.</summary>
    PgCommand = 0x39A,

    /// <summary>Answer; body: version u8, request id u64, done (bool), text.</summary>
    PgCommandReply = 0x39B,

    /// <summary>Monitor → OSD: explain a PG; body: version u8, request id u64, pool i64, seed u32.</summary>
    PgQuery = 0x3F0,

    /// <summary>Answer; body: version u8, request id u64, found (bool), JSON text.</summary>
    PgQueryReply = 0x3F1,

    /// <summary>OSD ↔ OSD: last number of those that Storage.Osd defines.</summary>
    OsdPeerLast = 0x3FF,
}
