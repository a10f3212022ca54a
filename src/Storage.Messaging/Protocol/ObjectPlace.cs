namespace Storage.Messaging;

/// <summary>Where an object of a tiered pool lies. The default stands for "ask the directory".</summary>
/// <param name="Pool">The tier's pool.</param>
/// <param name="Generation">Names one stay of the object in that tier. A tier that has refused a generation once
/// never takes it again, so operations that name it can follow each other without waiting. 0 names no stay: the
/// directory then takes whatever it has.</param>
public readonly record struct ObjectPlace(long Pool, ulong Generation)
{
    /// <summary>The generation of an object that was written while its pool had one tier, and has not moved.</summary>
    public const ulong Original = 1;

    /// <summary>The generation with which a draining directory sends the reader of a missing object to its successor.
    /// The successor may have become the directory meanwhile, so only it can say that the object is missing.</summary>
    public const ulong Missing = 2;

    /// <summary>Whether it names a stay, and so is worth remembering.</summary>
    public bool IsStay => Generation is not (0 or Missing);
}
