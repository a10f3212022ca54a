using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Which of a copy's <see cref="UsageTable"/>s count for which objects. It is an attribute of the PG's own object; a
/// copy that an older release wrote has none.
/// <code>version u8, counted bool, counting bool, [the last object that the count has reached]</code>
/// </summary>
/// <param name="IsCounted"><see cref="UsageTable.Current"/> has all objects.</param>
/// <param name="CountedTo"><see cref="UsageTable.Next"/> has the live objects up to this id, with their clones; null
/// while no count is under way.</param>
internal readonly record struct UsageState(bool IsCounted, ObjectId? CountedTo)
{
    private const string Attribute = "usage";
    private const byte FormatVersion = 1;

    /// <summary>Whether the count under way has passed a live object.</summary>
    public bool HasPassed(ObjectId head) => CountedTo is not null && head <= CountedTo;

    public static UsageState Read(IObjectStore store, CollectionId collection)
    {
        if (!store.TryGetAttribute(collection, GroupStore.MetaObject, Attribute, out ReadOnlyMemory<byte> packed))
        {
            return default;
        }

        var reader = new WireReader(packed.Span);
        reader.ReadVersion(FormatVersion, "state of a PG's usage counters");
        return new UsageState(reader.ReadBoolean(), reader.ReadBoolean() ? ObjectId.Decode(ref reader) : null);
    }

    public void Write(Transaction transaction, CollectionId collection)
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteBoolean(IsCounted);
        writer.WriteBoolean(CountedTo is not null);
        CountedTo?.Encode(writer);
        transaction.SetAttribute(collection, GroupStore.MetaObject, Attribute, writer.WrittenSpan);
    }
}
