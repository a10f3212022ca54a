namespace Storage.ObjectStore.Metadata;

/// <summary>The database's file system has no room. The database still answers reads, and takes writes again by itself
/// a few seconds after there is room.</summary>
#pragma warning disable CA1032, CA1064 // made in one place, and an IOException to all who are outside of the store
internal sealed class DatabaseFullException(string message) : IOException(message);
#pragma warning restore CA1032, CA1064
