namespace Storage.S3Client.Listing;

/// <summary>An object, a version or a delete marker, as another store lists it.</summary>
/// <param name="Key">Its key, decoded.</param>
/// <param name="VersionId">Its version; null in a listing without versions.</param>
/// <param name="IsMarker">It is a delete marker.</param>
/// <param name="IsLatest">The store calls it the current version of its key.</param>
/// <param name="Modified">The store's time of it in Unix milliseconds; 0 if the store gives none.</param>
/// <param name="Size">Bytes.</param>
/// <param name="ETag">Its entity tag without quotes; empty if the store gives none.</param>
public sealed record ListedVersion(
    string Key,
    string? VersionId,
    bool IsMarker,
    bool IsLatest,
    long Modified,
    long Size,
    string ETag
);
