using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The work list of <see cref="Resharing"/>: objects whose versions may hold the same block twice in this copy of a PG.
/// It has a bounded number of names, and a cursor behind which every object counts.
/// <para>
/// The disk keeps only the first of all these ids, in an attribute of the PG's own object. A copy without the attribute
/// is searched from its start. It is not written while an upgrade can be undone, because the older release would store
/// blocks twice and leave the attribute as it is.
/// </para>
/// <code>version u8, has work bool, [the first id]</code>
/// </summary>
/// <param name="host">For the store and the time.</param>
/// <param name="state">The group's.</param>
internal sealed class UnsharedObjects(IGroupEnvironment host, GroupState state)
{
    /// <summary>The most names in the list.</summary>
    public const int MostNames = 512;

    private const string Attribute = "unshared";
    private const byte FormatVersion = 1;
    private const int MostAttempts = 4;

    // The other versions of a repaired object usually follow at once.
    private static readonly TimeSpan s_quiet = TimeSpan.FromSeconds(1);

    // Longer than a block stays in the store's journal.
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(15);

    private readonly SortedDictionary<ObjectId, UnsharedObject> _names = [];
    private ObjectId? _storedFirst = GroupStore.MetaObject;

    /// <summary>The first id that the search for objects with clones has yet to list; null if it is over.</summary>
    public ObjectId? Cursor { get; private set; }

    public int Count => _names.Count;

    public bool IsEmpty => Cursor is null && _names.Count == 0;

    /// <summary>Whether <see cref="Persist"/> has progress to write.</summary>
    public bool HasProgress => state.Map.Level >= FormatLevel.SharedHistories && First != _storedFirst;

    private ObjectId? First => _names.Count == 0 ? Cursor : Earlier(Cursor, _names.Keys.First());

    /// <summary>Has a copy searched from its start when it is next loaded.</summary>
    public static void Reset(Transaction transaction, CollectionId collection) =>
        transaction.RemoveAttribute(collection, GroupStore.MetaObject, Attribute);

    public void Load()
    {
        if (
            host.Store.TryGetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                Attribute,
                out ReadOnlyMemory<byte> packed
            )
        )
        {
            var reader = new WireReader(packed.Span);
            reader.ReadVersion(FormatVersion, "cursor of a PG's unshared objects");
            _storedFirst = reader.ReadCursor();
        }

        Cursor = _storedFirst;
    }

    /// <summary>This PG was split off another one.</summary>
    public void Inherit(UnsharedObjects parent, Transaction transaction)
    {
        Cursor = parent.First;
        Persist(transaction);
    }

    public bool Contains(ObjectId id) =>
        _names.ContainsKey(id.WithSnapshot(0))
        || (Cursor is not null && id.WithSnapshot(ObjectId.NoSnapshot) >= Cursor);

    /// <summary>Notes the object of a write that may leave blocks unshared. Salvage rebuilds each version by itself.
    /// A mover builds each version on the one before, and so writes again what a rollback took from an older
    /// one.</summary>
    /// <param name="entry">The write's entry.</param>
    /// <param name="steps">Its steps, which the store does not have yet.</param>
    /// <param name="transaction">Goes to the store with them.</param>
    public void BeforeWrite(in PgLogEntry entry, Transaction steps, Transaction transaction)
    {
        if (entry.IsLost || (state.Pool.Tiering is not null && ConfirmsMovedHistory(entry.Object, steps)))
        {
            Add(entry.Object, transaction);
        }
    }

    /// <summary>A transaction gives an object blocks that its other versions may have as well.</summary>
    public void Add(ObjectId id, Transaction transaction)
    {
        if (state.Pool.SnapshotSequence == 0)
        {
            return;
        }

        ObjectId name = id.WithSnapshot(0);
        if (_names.Count < MostNames || _names.ContainsKey(name))
        {
            _names[name] = new UnsharedObject(name, host.Now + s_quiet, Attempts: 0);
        }
        else
        {
            Cursor = Earlier(Cursor, name);
        }

        Persist(transaction);
    }

    /// <summary>The search has found some clones, and goes on at another id or has reached the end.</summary>
    public void Advance(IEnumerable<ObjectId> clones, ObjectId? cursor)
    {
        foreach (ObjectId name in clones.Select(clone => clone.WithSnapshot(0)))
        {
            _names.TryAdd(name, new UnsharedObject(name, host.Now, Attempts: 0));
        }

        Cursor = cursor;
    }

    /// <summary>The next object to be compared; it stays in the list until <see cref="OnCompared"/>.</summary>
    public UnsharedObject? FindDue() =>
        _names.Count == 0 ? null : _names.Values.FirstOrDefault(entry => entry.DueAt <= host.Now);

    /// <summary>An object's versions were compared, but perhaps not in all blocks.</summary>
    public void OnCompared(UnsharedObject entry, bool isComplete)
    {
        if (!ReferenceEquals(_names[entry.Name], entry))
        {
            return; // it was added again meanwhile
        }

        if (isComplete || entry.Attempts + 1 == MostAttempts)
        {
            _names.Remove(entry.Name);
        }
        else
        {
            _names[entry.Name] = new UnsharedObject(entry.Name, host.Now + s_retry, entry.Attempts + 1);
        }
    }

    /// <summary>Adds to a transaction where the work goes on after a restart.</summary>
    public void Persist(Transaction transaction)
    {
        if (state.Map.Level >= FormatLevel.SharedHistories)
        {
            var writer = new WireWriter(64);
            writer.WriteByte(FormatVersion);
            writer.WriteCursor(_storedFirst = First);
            transaction.SetAttribute(state.Collection, GroupStore.MetaObject, Attribute, writer.WrittenSpan);
        }
    }

    private bool ConfirmsMovedHistory(ObjectId id, Transaction steps) =>
        SnapshotIndex.TryFindNewSet(id, steps, out ReadOnlyMemory<byte> after)
        && !after.IsEmpty
        && !SnapSet.Peek(after).Record.IsArriving
        && host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> before)
        && SnapSet.Peek(before).Record.IsArriving
        && SnapSet.Decode(after.Span).Clones.Length > 1;

    private static ObjectId Earlier(ObjectId? one, ObjectId other) => one is not null && one < other ? one : other;
}

/// <summary>An entry of <see cref="UnsharedObjects"/>.</summary>
/// <param name="Name">The id that sorts before all versions of the object.</param>
/// <param name="DueAt">When its versions are compared.</param>
/// <param name="Attempts">How often that has left blocks out.</param>
internal sealed record UnsharedObject(ObjectId Name, TimeSpan DueAt, int Attempts);
