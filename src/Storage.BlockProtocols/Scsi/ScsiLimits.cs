namespace Storage.Scsi;

/// <summary>The limits of single commands. Hosts read them from the Block Limits page and from the operating
/// parameters of the copy manager.</summary>
public static class ScsiLimits
{
    /// <summary>Bytes that one command reads, writes or verifies.</summary>
    public const int LongestTransfer = 16 << 20;

    /// <summary>Bytes that one WRITE SAME fills.</summary>
    public const int LongestWriteSame = 16 << 20;

    /// <summary>Bytes that all descriptors of one UNMAP cover together.</summary>
    public const int LongestUnmap = 512 << 20;

    /// <summary>Descriptors of one UNMAP.</summary>
    public const int MostUnmapDescriptors = 256;

    /// <summary>Blocks of one COMPARE AND WRITE. One block lies in one object, so not even a crash can tear it.
    /// </summary>
    public const int MostComparedBlocks = 1;

    /// <summary>Bytes of a command's parameter list.</summary>
    public const int LongestParameterList = ushort.MaxValue;

    /// <summary>Bytes that a command of several steps handles in one of them.</summary>
    internal const int Step = 1 << 20;

    /// <summary>The unit in which OSDs store and free data, in bytes.</summary>
    internal const int Granularity = 4096;
}
