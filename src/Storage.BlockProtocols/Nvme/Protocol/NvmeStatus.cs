namespace Storage.Nvme;

#pragma warning disable CA1008, CA1028 // the values and widths of the wire
/// <summary>How a command has ended: the status code type in bits 8 to 10, and the status code below.</summary>
public enum NvmeStatus : ushort
{
    /// <summary>The command has succeeded.</summary>
    Success = 0x000,

    /// <summary>The command is not supported.</summary>
    InvalidOpcode = 0x001,

    /// <summary>A field has a value that is not supported.</summary>
    InvalidField = 0x002,

    /// <summary>The controller has failed.</summary>
    InternalError = 0x006,

    /// <summary>An Abort command has ended it.</summary>
    AbortRequested = 0x007,

    /// <summary>The other of two fused commands has failed.</summary>
    FusedCommandFailed = 0x009,

    /// <summary>The other of two fused commands has not come.</summary>
    FusedCommandMissing = 0x00A,

    /// <summary>There is no such namespace.</summary>
    InvalidNamespace = 0x00B,

    /// <summary>The command is not allowed in this state.</summary>
    CommandSequenceError = 0x00C,

    /// <summary>The length of the data does not fit the command.</summary>
    DataLengthInvalid = 0x00F,

    /// <summary>The data's descriptor has a type that is not supported.</summary>
    DataTypeInvalid = 0x011,

    /// <summary>The data's offset in the capsule is not 0.</summary>
    DataOffsetInvalid = 0x016,

    /// <summary>The host identifier has the wrong width.</summary>
    HostIdentifierInconsistent = 0x018,

    /// <summary>Another host has preempted this one, and aborted its commands.</summary>
    AbortedByPreempt = 0x01B,

    /// <summary>The namespace is read-only.</summary>
    WriteProtected = 0x020,

    /// <summary>The data did not match its digest.</summary>
    TransientTransportError = 0x022,

    /// <summary>The range ends behind the namespace.</summary>
    BlockOutOfRange = 0x080,

    /// <summary>No space is left.</summary>
    CapacityExceeded = 0x081,

    /// <summary>A reservation forbids the command.</summary>
    ReservationConflict = 0x083,

    /// <summary>Too many event requests are outstanding.</summary>
    AsyncEventLimitExceeded = 0x105,

    /// <summary>There is no such log page.</summary>
    InvalidLogPage = 0x109,

    /// <summary>The feature cannot be saved.</summary>
    FeatureNotSaveable = 0x10D,

    /// <summary>The feature cannot be changed.</summary>
    FeatureNotChangeable = 0x10E,

    /// <summary>The Connect command has an unknown format.</summary>
    IncompatibleFormat = 0x180,

    /// <summary>No controller is free.</summary>
    ControllerBusy = 0x181,

    /// <summary>A field of Connect is invalid; the result says which.</summary>
    ConnectInvalidParameters = 0x182,

    /// <summary>The host is not allowed.</summary>
    ConnectInvalidHost = 0x184,

    /// <summary>The queue has not been authenticated.</summary>
    AuthenticationRequired = 0x191,

    /// <summary>The data could not be written.</summary>
    WriteFault = 0x280,

    /// <summary>The data could not be read.</summary>
    UnrecoveredReadError = 0x281,

    /// <summary>The blocks differ from the host's data.</summary>
    CompareFailure = 0x285,

    /// <summary>This path cannot serve the command; another may.</summary>
    InternalPathError = 0x300,
}
#pragma warning restore CA1008, CA1028
