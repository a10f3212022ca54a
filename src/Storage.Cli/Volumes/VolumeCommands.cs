using System.CommandLine;
using Storage.Cli.Backups;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;

namespace Storage.Cli.Volumes;

/// <summary><c>volume</c>: virtual disks.</summary>
internal static class VolumeCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "volume",
            "Volumes: thin virtual disks, served over NBD.",
            VolumeChangeCommands.Create(),
            VolumeQueryCommands.List(),
            VolumeQueryCommands.Info(),
            VolumeChangeCommands.Remove(),
            VolumeChangeCommands.Resize(),
            VolumeChangeCommands.Rename(),
            VolumeSetCommand.Build(),
            VolumeJobCommands.Move(),
            VolumeJobCommands.Copy(),
            VolumeCloneCommands.Clone(),
            VolumeCloneCommands.Children(),
            VolumeJobCommands.Flatten(),
            VolumeTransferCommands.Export(),
            VolumeTransferCommands.Import(),
            VolumeTransferCommands.ExportChanges(),
            VolumeTransferCommands.ImportChanges(),
            VolumeBackupCommands.Build(),
            BackupJobCommands.Restore(),
            VolumeProtectionCommands.AcceptLapse(),
            VolumeUsageCommand.Build(),
            VolumeLimitCommands.Build(),
            VolumeCacheCommand.Build(),
            VolumeTopCommand.Build(),
            VolumeKeyCommands.Build(),
            VolumeGroupCommands.Build(),
            VolumeTrashCommands.Build(),
            VolumeNamespaceCommands.Build(),
            VolumeMetadataCommands.Build(),
            VolumeMapCommands.Map(),
            VolumeMapCommands.Unmap(),
            VolumeMapCommands.ShowMapped(),
            AttachmentCommands.Attach(),
            AttachmentCommands.Detach(),
            AttachmentCommands.List(),
            AttachLineCommand.Build(),
            VolumeOpenerCommands.Reconnect(),
            VolumeOpenerCommands.Disconnect(),
            VolumeSnapshotCommands.Build(),
            VolumeLockCommands.Build()
        );
}
