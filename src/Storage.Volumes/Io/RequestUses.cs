using Storage.Client;

namespace Storage.Volumes;

/// <summary>Decides what the requests of one open volume tell the OSDs about their use, and so which of them count for
/// the heat of objects.</summary>
internal sealed class RequestUses
{
    // A database appends to its log with smaller writes, and waits for each. Those belong in the fast tier.
    private const int ShortestStreamWrite = 64 << 10;

    private StreamDetector? _reads;
    private StreamDetector? _writes;

    /// <summary>See <see cref="Block.Volume.IsBulk"/>.</summary>
    public bool IsBulk { get; set; }

    /// <summary>Judges the next request.</summary>
    public DataUsage Of(RequestKind kind, long offset, long length) =>
        kind switch
        {
            RequestKind.Read => IsBulk || (_reads ??= StreamDetector.ForReads()).Add(offset, length)
                ? DataUsage.Background
                : DataUsage.Normal,
            RequestKind.Write or RequestKind.ZeroAllocated => IsBulk || IsStreamWrite(offset, length)
                ? DataUsage.Stream
                : DataUsage.Normal,

            // Freeing space and asking for block status are no use of the data.
            _ => DataUsage.Background,
        };

    private bool IsStreamWrite(long offset, long length) =>
        length >= ShortestStreamWrite && (_writes ??= StreamDetector.ForWrites()).Add(offset, length);
}
