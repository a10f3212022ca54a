namespace Storage.Nvme;

#pragma warning disable CA1008, CA1028 // the values and widths of the wire
/// <summary>The commands that NVMe over Fabrics adds.</summary>
public enum FabricsCommand : byte
{
    /// <summary>Writes an <see cref="NvmeProperty"/>: CDW11 is its offset, CDW12 the value.</summary>
    PropertySet = 0x00,

    /// <summary>Makes the connection a queue of a controller; see <see cref="ConnectRequest"/>.</summary>
    Connect = 0x01,

    /// <summary>Reads an <see cref="NvmeProperty"/>: CDW10 is 1 for eight bytes, CDW11 its offset.</summary>
    PropertyGet = 0x04,

    /// <summary>Carries a message of the host: CDW10 names the protocol, CDW11 is the length.</summary>
    AuthenticationSend = 0x05,

    /// <summary>Fetches a message of the controller, with the same fields.</summary>
    AuthenticationReceive = 0x06,
}

/// <summary>The registers of a controller, by their offsets.</summary>
public enum NvmeProperty : uint
{
    /// <summary>CAP, eight bytes.</summary>
    Capabilities = 0x00,

    /// <summary>VS.</summary>
    Version = 0x08,

    /// <summary>CC: bit 0 enables the controller, bits 14 and 15 shut it down.</summary>
    Configuration = 0x14,

    /// <summary>CSTS: bit 0 says that it is ready, bits 2 and 3 how far the shutdown is.</summary>
    Status = 0x1C,

    /// <summary>CRTO.</summary>
    ReadyTimeouts = 0x68,
}

/// <summary>The commands of the admin queue.</summary>
public enum AdminOpcode : byte
{
    /// <summary>Reads a <see cref="LogPage"/>.</summary>
    GetLogPage = 0x02,

    /// <summary>Reads a description of the controller or of a namespace.</summary>
    Identify = 0x06,

    /// <summary>Asks to abort a command.</summary>
    Abort = 0x08,

    /// <summary>Changes an <see cref="NvmeFeature"/>.</summary>
    SetFeatures = 0x09,

    /// <summary>Reads an <see cref="NvmeFeature"/>.</summary>
    GetFeatures = 0x0A,

    /// <summary>Completes when the controller has an event to report.</summary>
    AsyncEventRequest = 0x0C,

    /// <summary>Tells the controller that the host lives.</summary>
    KeepAlive = 0x18,
}

/// <summary>The commands of I/O queues.</summary>
public enum IoOpcode : byte
{
    /// <summary>Makes completed writes durable.</summary>
    Flush = 0x00,

    /// <summary>Writes blocks.</summary>
    Write = 0x01,

    /// <summary>Reads blocks.</summary>
    Read = 0x02,

    /// <summary>Compares blocks with the host's data.</summary>
    Compare = 0x05,

    /// <summary>Sets blocks to zero.</summary>
    WriteZeroes = 0x08,

    /// <summary>Deallocates ranges of blocks.</summary>
    DatasetManagement = 0x09,

    /// <summary>Checks that blocks can be read.</summary>
    Verify = 0x0C,

    /// <summary>Registers, replaces or removes the host's key.</summary>
    ReservationRegister = 0x0D,

    /// <summary>Lists the registrations and the reservation.</summary>
    ReservationReport = 0x0E,

    /// <summary>Takes the reservation, or preempts another host.</summary>
    ReservationAcquire = 0x11,

    /// <summary>Releases the reservation, or clears all.</summary>
    ReservationRelease = 0x15,
}

/// <summary>The log pages.</summary>
public enum LogPage : byte
{
    /// <summary>Which of these pages exist.</summary>
    SupportedPages = 0x00,

    /// <summary>Error information.</summary>
    Errors = 0x01,

    /// <summary>SMART and health information.</summary>
    Health = 0x02,

    /// <summary>Firmware slots.</summary>
    Firmware = 0x03,

    /// <summary>The namespaces whose description has changed.</summary>
    ChangedNamespaces = 0x04,

    /// <summary>The supported commands and their effects.</summary>
    CommandEffects = 0x05,

    /// <summary>ANA: whether this path is the optimized one.</summary>
    AsymmetricAccess = 0x0C,

    /// <summary>The supported features and their effects.</summary>
    FeatureEffects = 0x12,

    /// <summary>The subsystems that the host may connect to.</summary>
    Discovery = 0x70,

    /// <summary>The oldest unread change of reservations that concerns the host.</summary>
    ReservationNotification = 0x80,
}

/// <summary>The features.</summary>
public enum NvmeFeature : byte
{
    /// <summary>How commands are taken from the queues.</summary>
    Arbitration = 0x01,

    /// <summary>The power state.</summary>
    PowerManagement = 0x02,

    /// <summary>When a temperature is reported.</summary>
    TemperatureThreshold = 0x04,

    /// <summary>The time limit of error recovery.</summary>
    ErrorRecovery = 0x05,

    /// <summary>Whether a volatile write cache is on.</summary>
    VolatileWriteCache = 0x06,

    /// <summary>How many I/O queues the host may connect.</summary>
    NumberOfQueues = 0x07,

    /// <summary>Whether the host needs only the atomicity at a power failure.</summary>
    WriteAtomicity = 0x0A,

    /// <summary>Which events are reported.</summary>
    AsyncEvents = 0x0B,

    /// <summary>The keep-alive timeout in milliseconds.</summary>
    KeepAliveTimer = 0x0F,

    /// <summary>The host's identifier for reservations.</summary>
    HostIdentifier = 0x81,

    /// <summary>Which changes of reservations are not reported.</summary>
    ReservationNotificationMask = 0x82,

    /// <summary>Whether reservations outlast a loss of power.</summary>
    ReservationPersistence = 0x83,
}
#pragma warning restore CA1008, CA1028
