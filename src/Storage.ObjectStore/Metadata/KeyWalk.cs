namespace Storage.ObjectStore.Metadata;

/// <summary>Which keys a read of the database will pass, from a given key on.</summary>
/// <param name="PrefixLength">A listing ends at the first key that does not share so many bytes with the given
/// one.</param>
/// <param name="Entries">The most entries of a listing; 0 for the key alone, -1 for the last key not above it.</param>
internal readonly record struct KeyWalk(int PrefixLength, int Entries)
{
    public static KeyWalk Lookup => new(0, 0);

    public static KeyWalk Previous => new(0, -1);

    public static KeyWalk Listing(int prefixLength, int entries) => new(prefixLength, Math.Max(1, entries));
}
