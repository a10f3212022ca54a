using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>The steps of the model of volumes that attach and detach. A volume is attached only within one step, but it
/// may keep a fenced name through all later ones.</summary>
internal sealed class VolumeAttachmentSteps(
    ModelRun run,
    VolumeChecker checker,
    VolumeSite site,
    VolumeCommands commands
)
{
    private const string Here = "127.0.0.1"; // the name of the model's guests
    private const string Elsewhere = "elsewhere";

    private VolumeWorld World => checker.World;

    /// <summary>Attaches a volume, tries other commands on it, and detaches it with or without force.</summary>
    public async Task AttachAndDetachAsync(string name, string snapshot)
    {
        await checker.RunSomehowAsync(Harmless($"attach {name} --to {Here}", name));
        await TryWhatIsRefusedAsync(name, snapshot);
        await checker.RunSomehowAsync(
            run.Pick(
                VolumeCommands.Flatten(name),
                VolumeCommands.Snapshot(name, run.Fresh("s")),
                VolumeCommands.Copy(name, commands.NewName(), withSnapshots: run.OneIn(2)),
                VolumeCommands.Clone(name, snapshot, commands.NewName()),
                VolumeCommands.Cache(name, !World.Volumes[name].HasCache)
            )
        );

        bool migrates = run.OneIn(2);
        if (migrates)
        {
            await checker.RunSomehowAsync(Harmless($"attach {name} --to {Elsewhere} --live-migration", name));
        }

        await (run.OneIn(2) ? CutGuestOffAsync(name) : LetGuestLeaveAsync(name));
        if (migrates)
        {
            await ExpectShutOutAsync(name, $"attached to {Elsewhere}");
            await checker.RunSomehowAsync(Harmless($"detach {name} --from {Elsewhere} --force"));
        }

        await checker.SettleAsync([name], World);
    }

    // A command that changes no byte.
    private static VolumeCommand Harmless(string words, params string[] compared) =>
        new($"volume {words}", compared, world => world);

    private async Task TryWhatIsRefusedAsync(string name, string snapshot)
    {
        string line = run.Pick(
            VolumeCommands.Rollback(name, snapshot).Line,
            VolumeCommands.Trash(name).Line,
            VolumeCommands.Remove(name).Line,
            $"volume rename {name} {commands.NewName(VolumeCommands.PoolOf(name))}",
            $"volume resize {name} --size 4096 --allow-shrink",
            $"volume attach {name} --to {Elsewhere}"
        );
        Assert.Equal(1, (await site.TryAsync(line)).ExitCode);
        await checker.SettleAsync([name], World);
    }

    private async Task LetGuestLeaveAsync(string name)
    {
        Remember(name, await site.WriteAsync(name, World.Volumes[name].Head));
        await checker.RunSomehowAsync(Harmless($"detach {name} --from {Here}"));
    }

    // What the guest has flushed stays, and what it writes afterwards never arrives.
    private async Task CutGuestOffAsync(string name)
    {
        using (NbdClient guest = await site.ConnectAsync(name, World.Volumes[name].Head))
        {
            Remember(name, await site.WriteAsync(guest, World.Volumes[name].Head));
            Assert.Equal(1, (await site.TryAsync($"volume detach {name} --from {Here}")).ExitCode);
            await checker.RunSomehowAsync(Harmless($"detach {name} --from {Here} --force"));
            Assert.NotNull(
                await Record.ExceptionAsync(async () =>
                {
                    await guest.WriteAsync(0, run.Bytes(4096));
                    await guest.FlushAsync();
                })
            );
        }

        await ExpectShutOutAsync(name, "by force");
        await checker.RunSomehowAsync(Harmless($"detach {name} --from {Here} --unfence"));
    }

    private async Task ExpectShutOutAsync(string name, string reason) =>
        Assert.Contains(reason, await site.RefusalAsync(name), StringComparison.Ordinal);

    private void Remember(string name, VolumeImage written) =>
        checker.World = World.Change(name, volume => volume with { Head = written })!;
}
