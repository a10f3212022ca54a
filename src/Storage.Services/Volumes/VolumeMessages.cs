using Storage.Block;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Turns what a volume's header says into the results of operations.</summary>
internal static class VolumeMessages
{
    public static Contracts.Volume Describe(VolumeInfo info)
    {
        var volume = new Contracts.Volume
        {
            Name = info.Name.ShortName,
            Pool = info.Name.Pool,
            FullName = (info.Name with { Snapshot = info.Snapshot?.Name }).ToString(),
            Id = info.Id,
            Size = info.UsableSize,
            Encrypted = info.DataOffset > 0,
            ObjectSize = info.ObjectSize,
            Created = Times.Text(info.CreatedUnixMilliseconds),
            Removing = info.IsRemoving,
            Importing = info.IsImporting,
            Snapshots = { info.Snapshots.Visible.Select(Describe) },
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

        return volume;
    }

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

    public static Opener Describe(VolumeOpener opener) =>
        new()
        {
            Gateway = opener.Gateway,
            Clients = { opener.Clients },
            ClientCount = opener.ClientCount,
            AbsentCount = opener.AbsentCount,
            SnapshotId = opener.Snapshot,
            Writes = opener.Writes,
            Since = Times.Text(opener.SinceUnixMilliseconds),
        };
}
