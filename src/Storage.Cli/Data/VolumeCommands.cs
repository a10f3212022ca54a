using System.CommandLine;
using System.Text.Json;
using Storage.Block;
using Storage.Cli.Backups;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Client;
using Storage.Services;
using Storage.Volumes;

namespace Storage.Cli.Data;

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
            Jobs.VolumeJobCommands.Move(),
            Jobs.VolumeJobCommands.Copy(),
            VolumeCloneCommands.Clone(),
            VolumeCloneCommands.Children(),
            Jobs.VolumeJobCommands.Flatten(),
            VolumeTransferCommands.Export(),
            VolumeTransferCommands.Import(),
            VolumeTransferCommands.ExportChanges(),
            VolumeTransferCommands.ImportChanges(),
            VolumeBackupCommands.Build(),
            BackupJobCommands.Restore(),
            VolumeUsageCommand.Build(),
            VolumeLimitCommands.Build(),
            VolumeCacheCommand.Build(),
            VolumeTopCommand.Build(),
            VolumeKeyCommands.Build(),
            VolumeGroupCommands.Build(),
            VolumeTrashCommands.Build(),
            VolumeNamespaceCommands.Build(),
            VolumeMetadataCommands.Build(),
            AttachmentCommands.Attach(),
            AttachmentCommands.Detach(),
            AttachmentCommands.List(),
            VolumeOpenerCommands.Reconnect(),
            VolumeOpenerCommands.Disconnect(),
            VolumeSnapshotCommands.Build(),
            VolumeLockCommands.Build()
        );

    internal static Argument<string> Name() => VolumeOutput.Name();

    internal static void Warn(string text) => ServiceCalls.Warn(text);

    /// <summary>Lists volumes.</summary>
    /// <param name="volumes">The store.</param>
    /// <param name="place">POOL for all of a pool, or POOL/NAMESPACE.</param>
    /// <param name="cancellation">Gives up.</param>
    internal static async ValueTask<IEnumerable<VolumeName>> ListAsync(
        VolumeStore volumes,
        string place,
        CancellationToken cancellation
    )
    {
        (string pool, string prefix) = SplitPlace(place);
        return await volumes.ListBeginningWithAsync(pool, prefix, cancellation).ConfigureAwait(false);
    }

    private static (string Pool, string Prefix) SplitPlace(string place) =>
        place.Split('/', 2) is [string pool, string inside] ? (pool, inside + "/") : (place, "");

#pragma warning disable CA1068 // a function reads best as the last argument
    internal static Task RunAsync(Invocation run, CancellationToken cancellation, Func<VolumeStore, Task> function) =>
#pragma warning restore CA1068
        DataSession.RunAsync(run, cancellation, client => function(CreateStore(run, client)));

#pragma warning disable CA1068 // a function reads best as the last argument
    /// <summary>Runs a function that reads or writes volumes: on the client's loop, where they live.</summary>
    internal static Task<T> RunOnLoopAsync<T>(
        Invocation run,
        CancellationToken cancellation,
        Func<VolumeStore, Task<T>> function
    ) =>
#pragma warning restore CA1068
        DataSession.RunOnLoopAsync(run, cancellation, client => function(CreateStore(run, client)));

    internal static VolumeStore CreateStore(Invocation run, IObjectClient client) =>
        new(client, TimeProvider.System, ClientSession.NewRandom(), new AdminVolumeAuthority(() => run.Admin))
        {
            Waiting = Warn,
        };

    internal static void Print(Invocation run, VolumeInfo info, string text) =>
        run.Print(VolumeMessages.Describe(info), text);

    internal static void Write(Utf8JsonWriter writer, VolumeInfo info) =>
        MessageJson.WriteMessage(writer, VolumeMessages.Describe(info));

    internal static string Time(long unixMilliseconds) => Times.Text(unixMilliseconds);
}
