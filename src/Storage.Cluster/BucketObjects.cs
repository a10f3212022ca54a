namespace Storage.Cluster;

/// <summary>What OSDs and S3's code agree on about the objects that say which buckets, keys and users there are. An
/// older version of such an object would deny what was acknowledged since. So an OSD that goes back to one sets its
/// <see cref="StateAttribute"/> to <see cref="OlderCopy"/>, and S3 compares that attribute in each operation.</summary>
public static class BucketObjects
{
    /// <summary>What the names of index shards begin with.</summary>
    public const string ShardPrefix = "index.";

    /// <summary>What the names of records' second places begin with.</summary>
    public const string CopyPrefix = "copy.";

    /// <summary>The attribute that says whether the object can be used as it is.</summary>
    public const string StateAttribute = "state";

    /// <summary>The state of an object that may lack acknowledged writes.</summary>
    public const string OlderCopy = "older copy";

    /// <summary>The state of a record's first place that was changed again after its PG had forgotten a change. That
    /// later change was copied to the second place, so the record cannot be restored from there.</summary>
    public const string Outdated = "outdated";

    // No record is written under a longer name, and the name of its second place fits ObjectId.LongestName.
    private const int LongestRecordName = 320;

    /// <summary>Whether an object is one of the small records that have a second place in another PG.</summary>
    public static bool IsRecord(string name) =>
        name.Length <= LongestRecordName
        && name.AsSpan(0, name.IndexOf('.', StringComparison.Ordinal) + 1) switch
        {
            "bucket." or "user." or "key." or "iam." or "email." => true,
            _ => name is "encryption" or "kms" or "sts.secret" or "removed-users" or "remotes" or "remotes.users",
        };

    /// <summary>Whether an older version of an object of S3's pools gets the state <see cref="OlderCopy"/>.</summary>
    public static bool IsMarkedIfOlder(string name) =>
        name.StartsWith(ShardPrefix, StringComparison.Ordinal)
        || name.StartsWith(CopyPrefix, StringComparison.Ordinal)
        || IsRecord(name);
}
