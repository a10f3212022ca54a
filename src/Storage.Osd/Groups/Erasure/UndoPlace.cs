using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Where a member keeps what one entry has replaced. Making and removing an object for each write would cost more than
/// the write itself. So most entries borrow a slot of one object of the PG, <see cref="Slots"/>: a range of its data,
/// and an attribute. What does not fit there gets an undo object beside the object that it belongs to.
/// </summary>
/// <param name="Entry">The entry's version.</param>
/// <param name="Holder"><see cref="Slots"/>, or the undo object.</param>
/// <param name="Slot">From 0 to <see cref="SlotCount"/> - 1; 0 in an undo object.</param>
/// <param name="Bytes">The most data that lies there.</param>
internal readonly record struct UndoPlace(PgVersion Entry, ObjectId Holder, int Slot = 0, long Bytes = 0)
{
    public const int SlotCount = 32;
    public const int SlotBytes = 256 << 10;

    /// <summary>The longest attribute of a slot.</summary>
    public const int SlotRecordBytes = 4 << 10;

    public static readonly ObjectId Slots = new("", 0, 4);

    private static readonly string[] s_attributes =
    [
        .. Enumerable.Range('A', SlotCount).Select(letter => ((char)letter).ToString()),
    ];

    /// <summary>The length of the record; 0 if there is none, and for a place that was found after a start.</summary>
    public int RecordBytes { get; init; }

    public bool IsSlot => ReferenceEquals(Holder, Slots);

    /// <summary>Where the old rows begin in the holder.</summary>
    public long Offset => (long)Slot * SlotBytes;

    /// <summary>The holder's attribute with the record. No client's object has one of these names.</summary>
    public string Attribute => s_attributes[Slot];

    public void Remove(Transaction transaction, CollectionId collection)
    {
        if (!IsSlot)
        {
            transaction.Remove(collection, Holder);
            return;
        }

        transaction.RemoveAttribute(collection, Holder, Attribute);
        if (Bytes > 0)
        {
            transaction.Zero(collection, Holder, Offset, Bytes);
        }
    }
}
