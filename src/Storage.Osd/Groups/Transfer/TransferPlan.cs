using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>What is left to be sent of an object. Each byte is either kept, sent as data, or a hole.</summary>
/// <param name="size">The length of the copy or shard.</param>
/// <param name="kept">What the receiver takes from versions that it has, in ascending order.</param>
/// <param name="data">What has to be read and sent, in ascending order.</param>
/// <param name="compared">See <see cref="Compared"/>.</param>
internal sealed class TransferPlan(long size, List<KeptRange> kept, List<DataExtent> data, int compared)
{
    private const int MostExtents = 64;

    public long Size => size;

    /// <summary>With how many of its other versions the receiver's copy will share all that it should. A receiver
    /// that has more versions looks for equal blocks itself (<see cref="Resharing"/>).</summary>
    public int Compared => compared;

    public long BytesLeft => data.Sum(extent => extent.Length);

    public bool IsDone => kept.Count == 0 && data.Count == 0;

    /// <summary>Takes out the next piece. All kept ranges go before the data, so a receiver that lacks their base
    /// says so before much was sent in vain.</summary>
    public (List<KeptRange> Kept, List<DataExtent> Data) TakePiece(int mostBytes)
    {
        List<KeptRange> first = kept[..Math.Min(kept.Count, PushPiece.MostKept)];
        kept.RemoveRange(0, first.Count);
        return (first, kept.Count == 0 ? ExtentLists.TakePiece(data, mostBytes, MostExtents) : []);
    }
}
