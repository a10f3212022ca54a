using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Which objects of this copy have <see cref="LostRanges"/>, so that nobody has to search for them. Every transaction
/// passes here, and one that sets the attribute enters its object. The entry goes when no version of the object has the
/// attribute any more, not even one that is kept for undoing. Reads never depend on the index.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
internal sealed class LossIndex(IGroupEnvironment host, GroupState state)
{
    private const int CheckedPerTick = 16;

    // Its omap has the encoded id of each live object as a key. It is never replicated.
    private static readonly ObjectId s_object = new("", 0, 9);

    private readonly Dictionary<string, ObjectId> _heads = new(StringComparer.Ordinal);
    private readonly SortedSet<ObjectId> _changed = [];

    /// <summary>Objects that have lost bytes, in their live version or in a snapshot.</summary>
    public int Count => _heads.Count;

    /// <summary>The live objects and clones with lost bytes, in order.</summary>
    public IEnumerable<ObjectId> Versions =>
        _heads.Values.Order().SelectMany(LostVersionsOf).Where(StoredIds.IsContent);

    public void Load()
    {
        foreach ((ReadOnlyMemory<byte> key, _) in host.Store.AllOmap(state.Collection, s_object))
        {
            var reader = new WireReader(key.Span);
            ObjectId head = ObjectId.Decode(ref reader);
            _changed.Add(_heads[head.Name] = head);
        }
    }

    /// <summary>Adds to a transaction the entries that it makes necessary.</summary>
    public void BeforeSubmit(Transaction transaction)
    {
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step is { Code: TransactionCode.SetAttribute, Name: LostRanges.Attribute })
            {
                Enter(step.Object!.WithSnapshot(ObjectId.NoSnapshot), transaction);
            }
            else if (
                _heads.Count > 0
                && step.Code
                    is TransactionCode.Remove
                        or TransactionCode.RemoveAttribute
                        or TransactionCode.Clone
                        or TransactionCode.Move
                && _heads.TryGetValue(step.Object!.Name, out ObjectId? head)
            )
            {
                _changed.Add(head);
            }
        }
    }

    /// <summary>After a split: takes over the entries of the objects that belong to this PG now.</summary>
    public void Inherit(LossIndex parent, Transaction transaction)
    {
        foreach (ObjectId head in parent._heads.Values.Where(head => state.Holds(head.Hash)))
        {
            Enter(head, transaction);
            parent._changed.Add(head);
        }
    }

    /// <summary>Removes the entries of some objects that have changed and have nothing lost any more.</summary>
    public void Tick(GroupStore store)
    {
        int known = Count;
        for (int i = 0; i < CheckedPerTick && _changed.Min is { } head; i++)
        {
            _changed.Remove(head);
            if (!state.Holds(head.Hash) || !LostVersionsOf(head).Any())
            {
                _heads.Remove(head.Name);
                store.Transaction.RemoveOmap(state.Collection, s_object, KeyOf(head));
            }
        }

        if (Count < known)
        {
            store.SubmitMeta();
            host.StateChanged();
        }
    }

    private static byte[] KeyOf(ObjectId head)
    {
        var writer = new WireWriter(64);
        head.Encode(writer);
        return writer.ToArray();
    }

    // The store may refuse the transaction. So the key is written each time, and the entry is checked afterwards.
    private void Enter(ObjectId head, Transaction transaction)
    {
        _changed.Add(_heads[head.Name] = head);
        transaction.SetOmap(state.Collection, s_object, KeyOf(head), ReadOnlyMemory<byte>.Empty);
    }

    private IEnumerable<ObjectId> LostVersionsOf(ObjectId head)
    {
        var listed = new List<ObjectId>();
        for (ObjectId? from = head.WithSnapshot(0); from is not null; listed.Clear())
        {
            bool hasMore = host.Store.ListObjects(state.Collection, from, 16, listed);
            foreach (ObjectId id in listed.Where(id => StoredIds.IsOf(head, id)))
            {
                if (host.Store.TryGetAttribute(state.Collection, id, LostRanges.Attribute, out _))
                {
                    yield return id;
                }
            }

            hasMore = hasMore && StoredIds.IsOf(head, listed[^1]) && listed[^1].Snapshot != ulong.MaxValue;
            from = hasMore ? head.WithSnapshot(listed[^1].Snapshot + 1) : null;
        }
    }
}
