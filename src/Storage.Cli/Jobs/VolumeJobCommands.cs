using System.CommandLine;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Data;

namespace Storage.Cli.Jobs;

/// <summary>The verbs of <c>volume</c> whose work is long.</summary>
internal static class VolumeJobCommands
{
    public static Verb Flatten()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb(
            "flatten",
            "Copies to a clone what it shares with its parent, so that it needs the parent no longer. Guests may use "
                + "it meanwhile; if interrupted, repeat it.",
            "storage volume flatten vm1"
        )
        {
            name,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName wanted = VolumeName.Parse(run.Get(name));
                VolumeInfo info;
                using (var progress = new Progress($"flattening {wanted}"))
                {
                    info = await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, volumes =>
                            volumes.Flattener.FlattenAsync(wanted, progress.Report, cancellation).AsTask()
                        )
                        .ConfigureAwait(false);
                }

                VolumeCommands.Print(run, info, $"volume {wanted} needs no other volume");
            }
        );
    }

    public static Verb RollBack()
    {
        var name = new Argument<string>("VOLUME@SNAPSHOT")
        {
            Description = "NAME@SNAPSHOT, or POOL/NAME@SNAPSHOT for another pool than 'volumes'.",
        };
        return new Verb(
            "rollback",
            "Makes a volume what it was at a snapshot; what was written since is lost. Detach it first.",
            "storage volume snapshot rollback vm1@monday"
        )
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeInfo info;
                    using (var progress = new Progress("rolling back"))
                    {
                        info = await volumes
                            .RollBackAsync(VolumeName.Parse(run.Get(name)), progress.Report, cancellation)
                            .ConfigureAwait(false);
                    }

                    VolumeCommands.Print(run, info, $"volume {info.Name} is what it was at {run.Get(name)}");
                }));
    }
}
