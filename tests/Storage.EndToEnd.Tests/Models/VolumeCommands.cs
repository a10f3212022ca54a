namespace Storage.EndToEnd.Tests.Models;

/// <summary>Makes random commands for a volume, each with what the manual says that it does.</summary>
internal sealed class VolumeCommands(ModelRun run, string folder)
{
    public static readonly string[] Pools = ["model-a", "model-b"];
    private const int Sector = 4096;

    public string NewName(string? pool = null) => $"{pool ?? run.Pick(Pools)}/{run.Fresh("v")}";

    public static string PoolOf(string name) => name.Split('/')[0];

    public VolumeCommand Create(string name, bool isEncrypted)
    {
        var image = new VolumeImage(new byte[SomeSize(isEncrypted)], isEncrypted ? [NewPassphrase()] : []);
        return new(
            $"volume create {name} --size {image.Bytes.Length} --object-order {run.Pick(18, 20, 22)}"
                + (isEncrypted ? $" --encrypt --key-file {image.Passphrases[0]}" : ""),
            [name],
            world => world.Add(name, new VolumeState(image))
        );
    }

    public static VolumeCommand Snapshot(string name, string snapshot) =>
        Change($"volume snapshot create {name}@{snapshot}", name, volume =>
            volume.Snapshots.ContainsKey(snapshot) ? null : volume.WithSnapshot(snapshot)
        );

    public static VolumeCommand RemoveSnapshot(string name, string snapshot) =>
        Change($"volume snapshot rm {name}@{snapshot}", name, volume =>
            volume.Snapshots.ContainsKey(snapshot)
                ? volume with
                {
                    Snapshots = volume.Snapshots.Remove(snapshot),
                }
                : null
        );

    public static VolumeCommand Rollback(string name, string snapshot) =>
        Change($"volume snapshot rollback {name}@{snapshot}", name, volume =>
            volume.Snapshots.TryGetValue(snapshot, out VolumeImage? image) ? volume with { Head = image } : null
        );

    public VolumeCommand Resize(string name, VolumeState now)
    {
        int size = SomeSize(now.Head.IsEncrypted);
        return Change($"volume resize {name} --size {size} --allow-shrink", name, volume =>
            volume with
            {
                Head = volume.Head.Resized(size),
            }
        );
    }

    public static VolumeCommand Clone(string name, string snapshot, string target) =>
        new($"volume clone {name}@{snapshot} {target}", [name, target], world =>
            world.Add(target, world.Find(name)?.Snapshots.GetValueOrDefault(snapshot) is { } image ? new(image) : null)
        );

    public static VolumeCommand Flatten(string name) => Change($"volume flatten {name}", name, volume => volume);

    public static VolumeCommand Copy(string name, string target, bool withSnapshots) =>
        new($"volume copy {name} {target}{(withSnapshots ? " --with-snapshots" : "")}", [name, target], world =>
            world.Add(
                target,
                world.Find(name) is not { } source ? null
                    : withSnapshots ? new(source.Head) { Snapshots = source.Snapshots, HasPast = true }
                    : new(source.Head)
            )
        );

    public VolumeCommand EncryptedCopy(string snapshot, VolumeImage image, string target)
    {
        string passphrase = NewPassphrase();
        int size = (image.Bytes.Length + Sector - 1) / Sector * Sector;
        return new(
            $"volume copy {snapshot} {target} --encrypt --new-key-file {passphrase}"
                + (image.IsEncrypted ? $" --key-file {run.Pick(image.Passphrases)}" : ""),
            [target],
            world => world.Add(target, new(image.Resized(size) with { Passphrases = [passphrase] }))
        );
    }

    public static VolumeCommand Rename(string name, VolumeState now, string target) =>
        new($"volume rename {name} {target}", [name, target], world =>
            world.With(name, null).Add(target, world.Find(name))
        )
        {
            MayBeRefused = now.IsMirrored,
        };

    /// <summary>Afterwards the old name still leads to the volume, so the model has it twice.</summary>
    public static VolumeCommand Move(string name, VolumeState now, string target) =>
        new($"volume move {name} {target}", [target], world => world.Add(target, world.Find(name)))
        {
            MayBeRefused = now.HasPast || now.IsInGroup || now.IsMirrored,
        };

    public static VolumeCommand Trash(string name) =>
        Change($"volume rm {name} --with-snapshots", name, volume => volume with { IsInTrash = true });

    public static VolumeCommand Untrash(string name) =>
        new($"volume trash restore {name}", [name], world =>
            world.Volumes.GetValueOrDefault(name) is { IsInTrash: true } volume
                ? world.With(name, volume with { IsInTrash = false })
                : null
        );

    public static VolumeCommand Purge(string name) =>
        new($"volume trash purge {name}", [name], world =>
            world.Volumes.GetValueOrDefault(name) is { IsInTrash: true } ? world.With(name, null) : null
        );

    public static VolumeCommand Remove(string name, string options = " --now --with-snapshots") =>
        new($"volume rm {name}{options}", [name], world => world.Find(name) is null ? null : world.With(name, null));

    public static VolumeCommand Cache(string name, bool isOn) =>
        Change($"volume cache {name} --size {(isOn ? "4MiB" : "none")}", name, volume =>
            volume with
            {
                HasCache = isOn,
            }
        );

    /// <summary>Adds, replaces or removes a passphrase. The last one is never removed. As with cryptsetup, a
    /// passphrase that is added twice has two slots; a removal empties both.</summary>
    public VolumeCommand ChangeKey(string name, VolumeState now)
    {
        string known = run.Pick(now.Head.Passphrases);
        string fresh = NewPassphrase();
        bool isLast = now.Head.Passphrases.All(one => one == known);
        string verb = isLast ? run.Pick("add", "rotate") : run.Pick("rm", "rotate");
        return Change(
            $"volume key {verb} {name} --key-file {known}" + (verb == "rm" ? "" : $" --new-key-file {fresh}"),
            name,
            volume =>
            {
                var keys = volume.Head.Passphrases;
                keys = verb == "add" ? keys : keys.RemoveAll(one => one == known);
                keys = verb == "rm" ? keys : keys.Add(fresh);
                return volume.Head.Passphrases.Contains(known) && !keys.IsEmpty
                    ? volume with
                    {
                        Head = volume.Head with { Passphrases = keys },
                    }
                    : null;
            }
        ) with
        {
            AddsUp = verb == "add",
        };
    }

    private static VolumeCommand Change(string line, string name, Func<VolumeState, VolumeState?> change) =>
        new(line, [name], world => world.Change(name, change));

    private int SomeSize(bool isEncrypted) =>
        run.Pick(
            run.Random.Next(1, 7) << 20,
            run.Random.Next(256, 1500) * Sector,
            run.Random.Next(256, 1500) * Sector + (isEncrypted ? 0 : run.Random.Next(8) * 512)
        );

    private string NewPassphrase()
    {
        string file = Path.Combine(folder, run.Fresh("key"));
        File.WriteAllBytes(file, run.Bytes(32));
        return file;
    }
}
