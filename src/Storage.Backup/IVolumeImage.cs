namespace Storage.Backup;

/// <summary>What a volume was at a moment.</summary>
public interface IVolumeImage
{
    /// <summary>Bytes.</summary>
    long Size { get; }

    /// <summary>Says which parts of a range have to be read.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Ranges that may hold data, or, if there is an earlier backup to go by, may have changed
    /// since.</returns>
    Task<IReadOnlyList<(long Offset, long Length)>> ListAsync(long offset, long length, CancellationToken cancellation);

    /// <summary>Reads bytes; for any thread.</summary>
    Task ReadAsync(long offset, Memory<byte> destination, CancellationToken cancellation);
}
