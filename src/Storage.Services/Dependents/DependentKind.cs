namespace Storage.Services;

/// <summary>The kinds of things that can depend on another one.</summary>
internal enum DependentKind
{
    Pool,
    Tier,
    Namespace,
    Volume,
    TrashedVolume,

    /// <summary>A volume that reads from another: a clone, or the new place of an unfinished move.</summary>
    Clone,

    /// <summary>A volume or snapshot that clones read from, also one that was removed.</summary>
    Parent,
    Snapshot,
    Group,
    Schedule,
    Job,

    /// <summary>A target of iSCSI or NVMe, with its hosts.</summary>
    BlockTarget,
    BackupTarget,
    Mirror,
    Backup,

    /// <summary>A bucket of S3, or a storage class.</summary>
    Bucket,

    /// <summary>An identity with its capabilities.</summary>
    Identity,

    /// <summary>The certificate of an identity, or an access key of S3.</summary>
    Key,

    /// <summary>A login at the dashboard, or a session of STS.</summary>
    Session,

    /// <summary>The port and the rules of a share, which stand in the cluster map.</summary>
    Share,
}

/// <summary>What a change does to something that depends on its subject.</summary>
internal enum DependentFate
{
    /// <summary>The change is refused, with the dependent's name and a way out.</summary>
    Refuses,

    /// <summary>The dependent goes on working after the change.</summary>
    Follows,

    /// <summary>The dependent goes with the subject, or loses what it had of it.</summary>
    Ends,

    /// <summary>The dependent stays behind as it is. Whatever gets the subject's name next does not get it.</summary>
    Stays,
}
