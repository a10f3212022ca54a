using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Osd.Protocol;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Recovery and backfill do not take one OSD past 90 % with an object that it has not had, unless somebody
/// waits for that object. It follows the pieces from the network to the disk.</summary>
internal sealed class CopyLimitWatch(OsdNode node)
{
    private const double Limit = 0.9;

    private readonly List<(CollectionId Collection, ObjectId Id, bool IsUrgent)> _unanswered = [];

    public void OnReceiving(in Message message)
    {
        if (message.Type == OsdMessageType.Push && node.Store is { } store)
        {
            (PgId group, ObjectId id, bool isUrgent) = PeerClaims.PieceOf(message.Type, message.Body);
            _unanswered.Add((new CollectionId(group), id, isUrgent));
            store.Submitting ??= Check;
        }
    }

    public void OnSending(MessageType type, ReadOnlySpan<byte> body)
    {
        if (type == OsdMessageType.PushReply)
        {
            (PgId group, ObjectId id, _) = PeerClaims.PieceOf(type, body);
            if (
                _unanswered.FindIndex(piece => piece.Collection == new CollectionId(group) && piece.Id == id)
                is >= 0
                    and int at
            )
            {
                _unanswered.RemoveAt(at);
            }
        }
    }

    private void Check(Transaction transaction)
    {
        StoreUsage usage = node.Store!.Usage;
        if (usage.UsedBytes + transaction.DataLength > usage.TotalBytes * Limit && FindNewCopy(transaction) is { } id)
        {
            throw new SimulationFailedException(
                $"background work takes {node.Name} past its limit: {transaction.DataLength} bytes of {id.Name} "
                    + $"come to {usage.UsedBytes} of {usage.TotalBytes}"
            );
        }
    }

    // A client's write comes with its entry of the log, and a mended block goes into an object that is there.
    private ObjectId? FindNewCopy(Transaction transaction)
    {
        TransactionStep[] steps = transaction.Steps.ToArray();
        if (
            steps.Any(step => step.Code == TransactionCode.AppendLog)
            || Array.Find(steps, step => step.Code == TransactionCode.Write) is not { Object: { } id } write
            || (StoredGroups.IsContent(id) && node.Store!.TryStat(write.Collection, id, out _))
        )
        {
            return null;
        }

        var pieces = _unanswered.FindAll(piece => piece.Id.Name == id.Name);
        return
            pieces.Count > 0
            && pieces.TrueForAll(piece => !piece.IsUrgent && !node.Store!.TryStat(write.Collection, piece.Id, out _))
            ? id
            : null;
    }
}
