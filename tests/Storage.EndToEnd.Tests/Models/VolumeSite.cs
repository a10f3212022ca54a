using System.Text.Json.Nodes;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>A real cluster as the model of volumes sees it: through commands and the NBD gateway.</summary>
internal sealed class VolumeSite(ModelRun run, string root, string data, int nbdPort)
{
    private const int LongestRead = 4 << 20;

    /// <summary>Hears of what guests transfer; null if this site's bill is not checked.</summary>
    public ModelBill? Bill { get; init; }

    /// <summary>Notes a guest's request for the bill of a volume's pool or namespace.</summary>
    public void Count(string volume, Transfers bytes) => Bill?.Add(volume[..volume.LastIndexOf('/')], bytes);

    /// <summary>Runs a command, and kills it if it still runs after <paramref name="killAfter"/>. A tab stands for a
    /// space within a word.</summary>
    public async Task<Tool.Result> TryAsync(string line, TimeSpan? killAfter = null)
    {
        string program = Path.Combine(root, "cluster/storage");
        string[] words = ["--data", data, .. line.Split(' ').Select(word => word.Replace('\t', ' '))];
        Tool.Result result = await (
            killAfter is { } delay ? Tool.RunAndKillAsync(delay, program, words) : Tool.RunAsync(program, words)
        );
        if (result.ExitCode != 0 || !line.EndsWith("--json", StringComparison.Ordinal))
        {
            run.Note($"{Path.GetFileName(data)}: {line} -> {result.ExitCode} {result.Error.Trim()}");
        }

        Assert.True(result.ExitCode is 0 or 1 || (killAfter is not null && result.ExitCode == 137), result.Error);
        Assert.DoesNotContain("Invariant broken", result.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", result.Error, StringComparison.Ordinal);
        return result;
    }

    public async Task<string> RunAsync(string line) => (await TryAsync(line)).Expect().Output.Trim();

    public async Task<JsonNode> JsonAsync(string line) => JsonNode.Parse(await RunAsync(line + " --json"))!;

    /// <summary>Connects a guest to a volume or a snapshot, after giving the gateway one of its passphrases.</summary>
    public async Task<NbdClient> ConnectAsync(string export, VolumeImage image)
    {
        if (image.IsEncrypted)
        {
            GiveKey(export.Split('@')[0], run.Pick(image.Passphrases));
        }

        NbdClient guest = await NbdClient.ConnectAsync(nbdPort, export);
        guest.Transferred = (sent, received) => Count(export, new Transfers(sent, received));
        return guest;
    }

    /// <summary>The gateway's reason for refusing a guest; fails if it admits the guest.</summary>
    public Task<string> RefusalAsync(string export) => NbdClient.RefusalAsync(nbdPort, export);

    /// <summary>Puts a passphrase where the gateway looks for that of a volume.</summary>
    public void GiveKey(string volume, string passphraseFile)
    {
        string file = Path.Combine(data, "nbd.0/keys", volume);
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.Copy(passphraseFile, file, overwrite: true);
    }

    /// <summary>How an export differs from an image; null if it does not.</summary>
    public async Task<string?> CompareAsync(string export, VolumeImage image)
    {
        NbdClient guest;
        try
        {
            guest = await ConnectAsync(export, image);
        }
        catch (IOException error)
        {
            return $"{export} cannot be opened: {error.Message}";
        }

        using (guest)
        {
            string? difference =
                guest.Size == (ulong)image.Bytes.Length
                    ? null
                    : $"{export} has {guest.Size} bytes, the model {image.Bytes.Length}";
            for (int at = 0; at < image.Bytes.Length && difference is null; at += LongestRead)
            {
                byte[] read = await guest.ReadAsync(at, Math.Min(LongestRead, image.Bytes.Length - at));
                int equal = read.AsSpan().CommonPrefixLength(image.Bytes.AsSpan(at));
                difference = equal == read.Length ? null : $"{export} differs from the model at byte {at + equal}";
            }

            await guest.DisconnectAsync();
            return difference;
        }
    }

    /// <summary>How a volume, its snapshots and its keys differ from the model; null if they do not.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="expected">Null if it should not be there.</param>
    /// <param name="read">The snapshots whose content is compared too.</param>
    public async Task<string?> CompareAsync(string name, VolumeState? expected, IEnumerable<string> read)
    {
        Tool.Result info = await TryAsync($"volume info {name} --json");
        if (expected is null || info.ExitCode != 0)
        {
            return (expected is null) == (info.ExitCode != 0) ? null : $"{name}: {info.Output}{info.Error}";
        }

        string[] snapshots =
        [
            .. JsonNode.Parse(info.Output)!["snapshots"]!
                .AsArray()
                .Select(snapshot => (string)snapshot!["name"]!)
                .Where(snapshot => !IsKeptByTheProduct(snapshot))
                .Order(StringComparer.Ordinal),
        ];
        if (!snapshots.SequenceEqual(expected.Snapshots.Keys))
        {
            return $"{name} has the snapshots [{string.Join(' ', snapshots)}], "
                + $"the model [{string.Join(' ', expected.Snapshots.Keys)}]";
        }

        if (expected.Head.IsEncrypted)
        {
            int slots = (await JsonAsync($"volume key ls {name}")).AsArray().Count;
            if (slots != expected.Head.Passphrases.Count)
            {
                return $"{name} has {slots} key slots, the model {expected.Head.Passphrases.Count}";
            }
        }

        string? difference = await CompareAsync(name, expected.Head);
        foreach (string snapshot in read)
        {
            difference ??= await CompareAsync($"{name}@{snapshot}", expected.Snapshots[snapshot]);
        }

        return difference;
    }

    /// <summary>Writes, discards and zeroes at random, as a guest does.</summary>
    /// <returns>What the volume holds afterwards; all of it is flushed.</returns>
    public async Task<VolumeImage> WriteAsync(NbdClient guest, VolumeImage before)
    {
        byte[] bytes = [.. before.Bytes];
        for (int left = run.Random.Next(1, 7); left > 0; left--)
        {
            string kind = run.Pick("write", "write", "write", "trim", "zero");

            // An encrypted volume discards whole sectors only.
            int unit = Math.Max(
                run.Pick(1, 512, 4096, 65536, 1 << 20),
                before.IsEncrypted && kind == "trim" ? 4096 : 1
            );
            int at = run.Random.Next(bytes.Length) / unit * unit;
            int length = Math.Min(bytes.Length - at, unit * run.Random.Next(1, unit > 4096 ? 4 : 300));
            byte[] written = kind == "write" ? run.Bytes(length) : new byte[length];
            run.Note($"  {kind} {at}+{length}");
            await (
                kind == "write" ? guest.WriteAsync(at, written)
                : kind == "trim" ? guest.TrimAsync(at, length)
                : guest.WriteZeroesAsync(at, length)
            );
            written.CopyTo(bytes, at);
            if (run.OneIn(3))
            {
                await guest.FlushAsync(); // a write cache begins with the first one
            }
        }

        await guest.FlushAsync();
        return before with { Bytes = bytes };
    }

    /// <summary>Connects a guest, lets it write, and disconnects it.</summary>
    public async Task<VolumeImage> WriteAsync(string name, VolumeImage before)
    {
        run.Note($"a guest uses {name}");
        using NbdClient guest = await ConnectAsync(name, before);
        VolumeImage after = await WriteAsync(guest, before);
        await guest.DisconnectAsync();
        return after;
    }

    private static bool IsKeptByTheProduct(string snapshot) =>
        snapshot.StartsWith("backup-", StringComparison.Ordinal)
        || snapshot.StartsWith("before-restore-", StringComparison.Ordinal)
        || snapshot.StartsWith("mirror", StringComparison.Ordinal);
}
