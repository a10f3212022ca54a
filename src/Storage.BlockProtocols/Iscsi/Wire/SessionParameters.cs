namespace Storage.Iscsi;

/// <summary>What a session has agreed on. The initial values are the defaults of RFC 7143 §13; lengths are in bytes.
/// </summary>
internal sealed record SessionParameters
{
    /// <summary>The longest data segment that either side may send during the login.</summary>
    public const int LoginSegment = 8192;

    /// <summary>The longest data segment that this target takes after the login.</summary>
    public const int LongestSegment = 256 << 10;

    public bool HasHeaderDigest { get; set; }

    public bool HasDataDigest { get; set; }

    /// <summary>The host's MaxRecvDataSegmentLength.</summary>
    public int HostSegment { get; set; } = LoginSegment;

    public int MaxBurst { get; set; } = 256 << 10;

    public int FirstBurst { get; set; } = 64 << 10;

    public bool InitialR2T { get; set; } = true;

    public bool ImmediateData { get; set; } = true;
}
