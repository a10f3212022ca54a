namespace Storage.Gateway;

/// <summary>What a client has asked of a volume, as meters count it for every protocol.</summary>
public enum VolumeOperation
{
    /// <summary>A flush or a query; only its failures are counted.</summary>
    Other,

    /// <summary>A read.</summary>
    Read,

    /// <summary>A write that brings data.</summary>
    Write,

    /// <summary>A discard, or the zeroing of a range.</summary>
    Discard,
}
