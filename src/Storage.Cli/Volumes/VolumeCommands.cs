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
            NativeCommand.IsRunning ? null : VolumeJobCommands.Move(),
            NativeCommand.IsRunning ? null : VolumeJobCommands.Copy(),
            VolumeCloneCommands.Clone(),
            VolumeCloneCommands.Children(),
            NativeCommand.IsRunning ? null : VolumeJobCommands.Flatten(),
            NativeCommand.IsRunning ? null : VolumeTransferCommands.Export(),
            NativeCommand.IsRunning ? null : VolumeTransferCommands.Import(),
            NativeCommand.IsRunning ? null : VolumeTransferCommands.ExportChanges(),
            NativeCommand.IsRunning ? null : VolumeTransferCommands.ImportChanges(),
            NativeCommand.IsRunning ? null : VolumeBackupCommands.Build(),
            NativeCommand.IsRunning ? null : RestoreCommands.OfVolume(),
            VolumeProtectionCommands.AcceptLapse(),
            VolumeUsageCommand.Build(),
            VolumeLimitCommands.Build(),
            VolumeCacheCommand.Build(),
            VolumeTopCommand.Build(),
            NativeCommand.IsRunning ? null : VolumeKeyCommands.Build(),
            VolumeGroupCommands.Build(),
            VolumeTrashCommands.Build(),
            VolumeNamespaceCommands.Build(),
            VolumeMetadataCommands.Build(),
            NativeCommand.IsRunning ? null : VolumeMapCommands.Map(),
            NativeCommand.IsRunning ? null : VolumeMapCommands.Unmap(),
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
