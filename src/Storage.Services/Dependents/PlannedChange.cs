using Storage.Block;
using Storage.Cluster;

namespace Storage.Services;

/// <summary>The removals, renamings, moves and restores that other things can depend on.</summary>
internal enum ChangeKind
{
    RemovePool,
    RenamePool,
    RestorePool,
    RemoveTier,

    /// <summary>A namespace gets a name that an earlier one may have had.</summary>
    CreateNamespace,
    RemoveNamespace,
    TrashVolume,

    /// <summary>A volume is removed for good, without the trash.</summary>
    DestroyVolume,
    PurgeVolume,
    RenameVolume,
    MoveVolume,
    RestoreFromTrash,
    RestoreBackup,
    RemoveSnapshot,
    RemoveGroup,
    RemoveSchedule,
    RemoveBlockTarget,
    RemoveBackupTarget,
    RemovePeer,
    RemoveS3User,
    RemoveS3Key,
    RemoveIdentity,

    /// <summary>A node leaves, or its identity is withdrawn. The subject has the identity's name.</summary>
    RemoveNode,
}

/// <summary>What an operator accepts in order to have a change made.</summary>
public enum Waiver
{
    /// <summary>Nothing.</summary>
    None,

    /// <summary>Pools that cannot be read stay unchecked (<c>--skip-unreadable</c>).</summary>
    Unreadable,

    /// <summary>That, and dependents that were found are given up (<c>--abandon-dependents</c>).</summary>
    Dependents,
}

/// <summary>A change with its subject.</summary>
/// <param name="Kind">The change.</param>
/// <param name="Name">The subject's name. That of a namespace, group or volume lacks the pool.</param>
/// <param name="Pool">The pool that the subject is, or lies in; null for a subject of the whole cluster.</param>
internal sealed record PlannedChange(ChangeKind Kind, string Name, PoolInfo? Pool = null)
{
    /// <summary>The subject if it is a volume. It has the name that it gets by a restore or a renaming.</summary>
    public VolumeInfo? Volume { get; private init; }

    /// <summary>The name that a pool gets.</summary>
    public string? NewName { get; init; }

    /// <summary>Whether the operator wants a pool destroyed at once.</summary>
    public bool SkipsTrash { get; init; }

    /// <summary>The series of the backup that is restored; null if it has none.</summary>
    public string? Series { get; init; }

    /// <summary>What the operator accepts; null if the request has no way to say that.</summary>
    public Waiver? Waiver { get; init; }

    /// <summary>Whether data or rights are at stake, so that a pool which cannot be read stops the change. The other
    /// changes only warn of such a pool.</summary>
    public bool NeedsAnswers =>
        Kind
            is ChangeKind.RemovePool
                or ChangeKind.CreateNamespace
                or ChangeKind.RemoveNamespace
                or ChangeKind.RemoveGroup
                or ChangeKind.RemoveBackupTarget;

    /// <summary>How a refusal begins.</summary>
    public string Denial =>
        Kind switch
        {
            ChangeKind.RemovePool => $"pool {Name} is not removed",
            ChangeKind.RenamePool => $"pool {Name} is not renamed",
            ChangeKind.CreateNamespace => $"namespace {Pool!.Name}/{Name} is not created",
            ChangeKind.RemoveNamespace => $"namespace {Pool!.Name}/{Name} is not removed",
            ChangeKind.RemoveGroup => $"group {new VolumeName(Pool!.Name, Name)} is not removed",
            ChangeKind.RemoveBackupTarget => $"backup target {Name} is not removed",
            _ => $"{Name} is not changed",
        };

    public static PlannedChange Of(ChangeKind kind, VolumeInfo volume) =>
        new(kind, volume.Name.Name) { Volume = volume };
}
