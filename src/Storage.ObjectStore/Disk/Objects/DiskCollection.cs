using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>A collection: its cached names, and which of them exist otherwise than the database says.</summary>
internal sealed class DiskCollection(CollectionId id)
{
    public CollectionId Id { get; } = id;

    /// <summary>False once removed; kept, because the database still holds its objects until the next
    /// checkpoint.</summary>
    public bool Exists { get; set; }

    public OnodeTable Onodes { get; } = new();

    /// <summary>Its log.</summary>
    public CollectionLog Log { get; set; } = new();

    /// <summary>What its objects' data takes.</summary>
    public SpaceBook Space { get; } = new();

    /// <inheritdoc cref="IObjectStore.HasUnsharedClones"/>
    public bool HasUnsharedClones { get; set; }

    /// <summary>Names whose existence may differ from the database; looked up in <see cref="Onodes"/> when
    /// listing.</summary>
    public SortedSet<ObjectId> Unsettled { get; } = [];

    /// <summary>The <see cref="DirtyState.Generation"/> of its last change.</summary>
    public long DirtyGeneration { get; set; }
}
