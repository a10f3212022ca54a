namespace Storage.S3.Users;

/// <summary>How much somebody may store. Null is as much as there is room for.</summary>
/// <param name="MaxBytes">Bytes of all versions and of all parts of unfinished uploads together.</param>
/// <param name="MaxObjects">Objects, each version for itself.</param>
/// <param name="MaxBuckets">Buckets; counts for users only.</param>
public sealed record S3Quota(long? MaxBytes, long? MaxObjects, int? MaxBuckets = null);

/// <summary>What a bucket holds.</summary>
/// <param name="Bucket">Its name.</param>
/// <param name="Objects">Objects, each version for itself.</param>
/// <param name="Bytes">Bytes of them all, and of the parts of unfinished uploads.</param>
public sealed record S3Usage(string Bucket, long Objects, long Bytes);

/// <summary>A bucket's counters beside its index.</summary>
/// <param name="Counters">What its counters say; null if it has not been counted yet.</param>
/// <param name="Index">What its index holds.</param>
public sealed record CounterCheck(S3Usage? Counters, S3Usage Index);
