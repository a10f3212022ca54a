using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>A client's reads of one operation. The object is as it was when the operation began to run.</summary>
internal sealed class ClientRead : IReadOwner
{
    public ClientReads Owner = null!;
    public ClientOperation Operation = null!;
    public Epoch Interval;
    public PgVersion Version;
    public PgVersion After;
    public int Pending;
    public ReadStatus Status;
    public ResultCode Result;
    public int Answered;
    public long Bytes;
    public readonly WireWriter Reply = new(256);

    /// <summary>What each read of data has brought.</summary>
    public readonly List<BufferSegment> Pieces = [];

    /// <summary>Where each piece's length stands in <see cref="Reply"/>.</summary>
    public readonly List<int> Positions = [];

    /// <summary>In an erasure-coded PG: the pieces that wait for their turn, until all steps are known.</summary>
    public QueuedReads? Queued;

    /// <summary>What is left of the object, if it is unfound.</summary>
    public DamageSurvey? Survey;

    public bool LeavesHeat => (Operation.Flags & (OperationFlags.Background | OperationFlags.Stream)) == 0;

    public void OnRead(int index, ReadStatus status, BufferSegment data) =>
        Owner.FinishPiece(this, index, status, data);
}
