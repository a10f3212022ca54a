using Storage.Block;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Turns what a volume's header says into the results of operations.</summary>
public static class VolumeMessages
{
    /// <summary>Describes a volume or snapshot, as far as its own header tells.</summary>
    public static Contracts.Volume Describe(VolumeInfo info)
    {
        var volume = new Contracts.Volume
        {
            Name = info.Name.ShortName,
            Pool = info.Name.Pool,
            FullName = (info.Name with { Snapshot = info.Snapshot?.Name }).ToString(),
            Id = info.Id,
            Uuid = info.Id.Length == 0 ? "" : info.Uuid.ToString(),
            Serial = info.Id.Length == 0 || info is { IsShare: true, Snapshot: null } ? "" : VolumeSerials.Of(info),
            Size = info.UsableSize,
            Encrypted = info.DataOffset > 0,
            IsShare = info.IsShare,
            ObjectSize = info.ObjectSize,
            Created = Times.Text(info.CreatedUnixMilliseconds),
            Removing = info.IsRemoving,
            Importing = info.IsImporting,
            Snapshots = { info.Snapshots.Visible.Select(Describe) },
            State = StateOf(info),
            IsClone = info.Parent is { IsOwnCopy: false },
            MoveUnfinished = info.LeftInFormerPool is not null,
            MirrorCopy = info.Mirror.IsCopy,
            SeveralWriters = info.Openers.HaveSeveralWriters,
            Attachments = { AttachmentService.ActiveOf(info) },
            Exported = info.MovedTo is null && info.Targets.Contains(info.Snapshot?.Id ?? 0),
            PoolId = info.PoolId,
            ObjectCount = info.ObjectCount,
            Openers = { info.Openers.All.Select(Describe) },
        };
        if (info.Name.Namespace is { } inside)
        {
            volume.Namespace = inside;
        }

        if (info.Snapshot is { } snapshot)
        {
            volume.Snapshot = snapshot.Name;
            volume.SnapshotId = snapshot.Id;
        }

        if (RollbackNotes.OverwrittenSnapshotOf(info) is { } replaced)
        {
            volume.BeforeRestore = replaced;
        }

        if (info.State is VolumeState.RollingBack(string target))
        {
            volume.RollingBackTo = target;
        }

        return volume;
    }

    /// <summary>Says why guests cannot use a volume, as in <c>being removed</c>; null if they can.</summary>
    public static string? StateInWords(Contracts.Volume volume) =>
        volume.State switch
        {
            "removing" => "being removed",
            "moved" => "moved",
            "copying" => "being copied",
            "creating" => "being created",
            "importing" when volume.HasBeforeRestore =>
                $"being restored; snapshot {volume.BeforeRestore} has what it held",
            "importing" => "being imported",
            "rolling_back" => $"being rolled back to {volume.RollingBackTo}",
            _ => null,
        };

    /// <summary>Describes a snapshot.</summary>
    public static Snapshot Describe(VolumeSnapshot snapshot) =>
        new()
        {
            Name = snapshot.Name,
            Id = snapshot.Id,
            Size = snapshot.Size,
            Created = Times.Text(snapshot.CreatedUnixMilliseconds),
            State = snapshot.State switch
            {
                SnapshotState.Ready => "ready",
                SnapshotState.Creating => "creating",
                _ => "removing",
            },
        };

    internal static Opener Describe(VolumeOpener opener) =>
        new()
        {
            Gateway = opener.Gateway,
            Clients = { opener.Clients },
            ClientCount = opener.ClientCount,
            AbsentCount = opener.AbsentCount,
            SnapshotId = opener.Snapshot,
            Writes = opener.Writes,
            Since = Times.Text(opener.SinceUnixMilliseconds),
            Description = opener.Describe(),
            Kinds = { VolumeUse.Of(opener.Kinds).Select(use => use.Name) },
        };

    internal static TrashEntry Describe(TrashedVolume trashed)
    {
        var entry = new TrashEntry
        {
            Name = trashed.Name.ShortName,
            Pool = trashed.Name.Pool,
            FullName = trashed.Name.ToString(),
            Id = trashed.Id,
            Removed = Times.Text(trashed.Removed),
            RemovedUnixMs = trashed.Removed.ToUnixTimeMilliseconds(),
            Expires = Times.Text(trashed.Expires),
        };
        if (trashed.Name.Namespace is { } inside)
        {
            entry.Namespace = inside;
        }

        return entry;
    }

    private static string StateOf(VolumeInfo info) =>
        info switch
        {
            { IsRemoving: true } => "removing",
            { MovedTo: not null } => "moved",
            { Maker.CopyOf: not null } => "copying",
            { Maker: not null } => "creating",
            { IsImporting: true } => "importing",
            { State: VolumeState.RollingBack } => "rolling_back",
            _ => "ready",
        };
}
