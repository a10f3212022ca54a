namespace Storage.ObjectStore.Disk;

/// <summary>
/// Who takes which space. Each change to the units in use happens for the sake of one object: what it was before and
/// after goes to the book of that object's collection, which the next checkpoint stores. Loop only.
/// </summary>
internal sealed class SpaceLedger(
    SpaceMap space,
    FreedUnits freed,
    Overlays overlays,
    UnitReferences references,
    SpaceChanges changes
)
{
    /// <summary>Units that objects refer to, or will when their blocks leave memory.</summary>
    public long UnitsInUse => space.Allocated - freed.Count + overlays.Count - overlays.PlacesKept - space.Unplaced;

    /// <summary>What is in use now, to be compared after a change.</summary>
    public (long Units, long Saved) Measure() => (UnitsInUse, references.SavedUnits);

    /// <summary>What came to be in use since a measurement.</summary>
    public (long Units, long Saved) Since((long Units, long Saved) before) =>
        (UnitsInUse - before.Units, references.SavedUnits - before.Saved);

    /// <summary>Enters what changed since a measurement.</summary>
    public void Charge(Onode owner, (long Units, long Saved) before) =>
        Charge(owner.Collection, owner.Name.Hash, before);

    /// <summary>Enters what changed since a measurement.</summary>
    public void Charge(DiskCollection collection, uint hash, (long Units, long Saved) before)
    {
        (long units, long saved) = Since(before);
        if (units != 0 || saved != 0)
        {
            BookOf(collection).Add(hash, units, saved);
        }
    }

    /// <summary>A collection's book, for a caller who is about to change it.</summary>
    public SpaceBook BookOf(DiskCollection collection)
    {
        changes.Mark(collection);
        return collection.Space;
    }
}
