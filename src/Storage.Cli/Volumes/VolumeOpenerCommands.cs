using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume reconnect</c> and <c>volume disconnect</c>.</summary>
internal static class VolumeOpenerCommands
{
    public static Verb Reconnect()
    {
        var verb = new Verb(
            "reconnect",
            "Lets a volume's NBD clients reconnect, so that they see its new size. A guest whose disk has no reconnect "
                + "delay pauses, or loses the disk.",
            "storage volume reconnect vm1"
        );
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ReconnectVolumeRequest { Volume = run.Get(name) };
                OpenerList asked = await run.CallAsync(
                    (services, caller) => services.Openers.ReconnectAsync(request, caller, cancellation),
                    cancellation
                );
                string volume = VolumeOutput.Shown(request.Volume);
                run.Print(asked.Openers, console =>
                    console.WriteLine(
                        asked.Openers.Count == 0
                            ? $"nobody has volume {volume} open who needs a reconnect"
                            : $"volume {volume}: reconnected {VolumeOutput.Describe(asked.Openers)}"
                    )
                );
            }
        );
    }

    public static Verb Disconnect()
    {
        var verb = new Verb(
            "disconnect",
            "Forgets guests that are not connected and will not come back, so that their volume can be removed. "
                + "Those that are connected stay.",
            "storage volume disconnect vm1"
        );
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new DisconnectVolumeRequest { Volume = run.Get(name) };
                OpenerList forgotten = await run.CallAsync(
                    (services, caller) => services.Openers.DisconnectAsync(request, caller, cancellation),
                    cancellation
                );
                string volume = VolumeOutput.Shown(request.Volume);
                run.Print(forgotten.Openers, console =>
                    console.WriteLine(
                        forgotten.Openers.Count == 0
                            ? $"volume {volume} is open for nobody who is not connected; 'storage volume info "
                                + $"{volume}' shows who has it open"
                            : $"volume {volume}: forgot {VolumeOutput.Describe(forgotten.Openers)}"
                    )
                );
            }
        );
    }
}
