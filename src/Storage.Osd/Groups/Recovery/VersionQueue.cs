using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Objects that wait to be copied. The versions under one name stay together and leave oldest first, one at a time.
/// Each is then sent as its difference from those before it, and is compressed in the runs in which it was written.
/// </summary>
internal sealed class VersionQueue
{
    private readonly LinkedList<SortedSet<ObjectId>> _names = [];
    private readonly Dictionary<ObjectId, LinkedListNode<SortedSet<ObjectId>>> _byHead = [];

    public int Count { get; private set; }

    /// <summary>Adds an object unless it waits already. Its name goes to the end, so that a copy which fails again
    /// and again does not hold up other names.</summary>
    public void Add(ObjectId id)
    {
        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        if (!_byHead.TryGetValue(head, out LinkedListNode<SortedSet<ObjectId>>? name))
        {
            _byHead.Add(head, name = _names.AddLast([]));
        }

        if (name.Value.Add(id))
        {
            Count++;
            _names.Remove(name);
            _names.AddLast(name);
        }
    }

    /// <summary>Takes out the first object that can be copied now.</summary>
    /// <param name="isReady">Whether an object can be copied, and no version under its name is being copied. If not,
    /// its later versions wait too: what they would replace on the target may hold its last sound blocks.</param>
    /// <param name="id">The object.</param>
    public bool TryTake(Func<ObjectId, bool> isReady, [NotNullWhen(true)] out ObjectId? id)
    {
        id = _names.Select(versions => versions.Min!).FirstOrDefault(isReady);
        if (id is not null)
        {
            Remove(id);
        }

        return id is not null;
    }

    /// <summary>Drops objects from the front for as long as they need no copy.</summary>
    public void DropWhile(Func<ObjectId, bool> isObsolete)
    {
        while (_names.First?.Value.Min is { } id && isObsolete(id))
        {
            Remove(id);
        }
    }

    public void Clear()
    {
        _names.Clear();
        _byHead.Clear();
        Count = 0;
    }

    private void Remove(ObjectId id)
    {
        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        LinkedListNode<SortedSet<ObjectId>> name = _byHead[head];
        name.Value.Remove(id);
        Count--;
        if (name.Value.Count == 0)
        {
            _names.Remove(name);
            _byHead.Remove(head);
        }
    }
}
