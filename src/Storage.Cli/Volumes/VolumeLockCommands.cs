using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume lock</c>: who writes to a volume.</summary>
internal static class VolumeLockCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "lock",
            "The exclusive lock of a volume: one gateway writes to it at a time.",
            Show(),
            Break()
        );

    private static Verb Show()
    {
        var verb = new Verb("info", "Who holds the lock.", "storage volume lock info vm1");
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new GetVolumeLockRequest { Volume = run.Get(name) };
                LockState held = await run.CallAsync(
                    (services, caller) => services.Openers.GetLockAsync(request, caller, cancellation),
                    cancellation
                );
                string volume = VolumeOutput.Shown(request.Volume);
                run.Print(
                    held,
                    held.Locked
                        ? $"volume {volume} is written to by {held.Holder}, owner {held.Owner}, since {held.Since}"
                        : $"nobody writes to volume {volume}"
                );
            }
        );
    }

    private static Verb Break()
    {
        var verb = new Verb(
            "break",
            "Takes the lock away from its owner, who is fenced first. A dead gateway's lock needs no such help.",
            "storage volume lock break vm1 --yes-i-really-mean-it"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var confirmed = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Do it. Without this option the command says what becomes of the holder's clients."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new BreakVolumeLockRequest
                {
                    Volume = run.Get(name),
                    YesIReallyMeanIt = run.Get(confirmed),
                };
                LockState broken = await run.CallAsync(
                    (services, caller) => services.Openers.BreakLockAsync(request, caller, cancellation),
                    cancellation
                );
                string volume = VolumeOutput.Shown(request.Volume);
                run.Print(
                    broken,
                    broken.Locked
                        ? $"{broken.Holder} is fenced (owner {broken.Owner}) and the lock of volume {volume} is free"
                        : $"nobody writes to volume {volume}"
                );
            }
        );
    }
}
