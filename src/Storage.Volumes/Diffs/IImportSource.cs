using Storage.Block;

namespace Storage.Volumes;

/// <summary>The content of a volume that is to be made, which can be read again from any place: a backup, or an image
/// in a bucket. Its methods are called on the volume's loop.</summary>
public interface IImportSource
{
    /// <summary>A short text that only sources with the same content have.</summary>
    string Identity { get; }

    /// <summary>The volume's bytes, with the header of an encrypted volume.</summary>
    long Size { get; }

    /// <summary>Where the data of an encrypted volume begins; 0 for others.</summary>
    long DataOffset { get; }

    /// <summary>Whether it is the content of a share.</summary>
    bool IsShare => false;

    /// <summary>The most bytes that an interrupted import has to repeat.</summary>
    long BytesBetweenRecords => 256L << 20;

    /// <summary>Reads the content. What it leaves out is zeroes.</summary>
    /// <param name="start">0, the size, or the place of a piece: everything before it may be left out.</param>
    /// <param name="take">Called on the loop for one piece at a time, with its place, in ascending order.</param>
    /// <param name="cancellation">Gives up.</param>
    Task ReadAsync(long start, Func<long, ReadOnlyMemory<byte>, Task> take, CancellationToken cancellation);

    /// <summary>Compares the filled volume with the content, unless reading has proved each piece already.</summary>
    /// <exception cref="Wire.MalformedDataException">They differ.</exception>
    Task CompareAsync(Volume volume, CancellationToken cancellation);
}
