using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Reads at a member that is not the primary, while they wait for metadata. Those of one object keep their
/// order: else the later read could show older data than the earlier one.</summary>
/// <param name="fetches">Fetches what a read needs.</param>
/// <param name="retry">Judges a read anew after its wait, since a write or a map may have come meanwhile.</param>
internal sealed class DirectReadQueue(OperationFetches fetches, Action<ClientOperation> retry)
{
    private readonly Dictionary<ObjectId, Queue<ClientOperation>> _waiting = [];
    private Action<ClientOperation, ObjectId>? _fetched;

    /// <summary>Takes a read that has to wait for its own metadata, or behind another read.</summary>
    /// <returns>False if it can run now.</returns>
    public bool TryHold(ClientOperation read)
    {
        if (!_waiting.TryGetValue(read.Object, out Queue<ClientOperation>? queue))
        {
            if (!fetches.TryBegin(read, _fetched ??= OnFetched))
            {
                return false;
            }

            _waiting.Add(read.Object, queue = new Queue<ClientOperation>());
        }

        queue.Enqueue(read);
        return true;
    }

    private void OnFetched(ClientOperation first, ObjectId id)
    {
        _waiting.Remove(id, out Queue<ClientOperation>? queue);
        while (queue!.TryDequeue(out ClientOperation? read))
        {
            retry(read);
        }
    }
}
