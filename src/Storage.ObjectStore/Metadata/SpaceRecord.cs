namespace Storage.ObjectStore.Metadata;

/// <summary>The kinds of records that the space map has in the database; the second byte of their keys.</summary>
internal enum SpaceRecord : byte
{
    /// <summary>What a collection's data takes.</summary>
    Book = (byte)'B',

    /// <summary>The summary of a group of pages.</summary>
    Summary = (byte)'G',

    /// <summary>A part of the list of block maps that have blocks in the journal.</summary>
    Overlaid = (byte)'O',

    /// <summary>The counts of references of a page.</summary>
    Page = (byte)'P',

    /// <summary>A part of the list of units that pages count as taken although nothing refers to them.</summary>
    Unreferenced = (byte)'U',
}
