using Storage.Nfs;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Shares;

/// <summary>Changes the files of a directory of its own, and compares them with what it has written. A hard mount ends
/// each operation, so it always knows exactly what they hold. A removal or a rename that ran again after a failover
/// would not find its name.</summary>
internal sealed class FileUser(ClientNode node, ShareModel model, string name, bool usesCommonPort)
    : ShareUser(node, model, name, usesCommonPort)
{
    private const int Names = 24;
    private const int LongestFile = 40_000;

    private readonly SortedDictionary<string, byte[]> _files = new(StringComparer.Ordinal);
    private byte[]? _directory;

    protected override async Task UseAsync()
    {
        _directory = await Mount.MakeDirectoryAsync(null, Name);
        while (!IsStopped)
        {
            string file = DrawName();
            await (
                (_files.ContainsKey(file) ? Draws.Next(10) : 0) switch
                {
                    < 6 => ChangeAsync(file),
                    6 => RenameAsync(file, DrawName()),
                    7 => RemoveAsync(file),
                    8 => RemoveWhileOpenAsync(file),
                    _ => CompareListingAsync(),
                }
            );
            await PauseAsync(Cluster.Scenario.ThinkTime / 2);
        }

        await CompareListingAsync();
        foreach ((string file, byte[] content) in _files)
        {
            MountedFile open = await Mount.OpenAsync(_directory, file, creates: false);
            await CompareAsync(open, content);
            await Mount.CloseAsync(open);
        }
    }

    // Long names fill the tree's pages sooner.
    private string DrawName() => $"{Draws.Next(Names)}".PadRight(200, '_');

    private async Task ChangeAsync(string file)
    {
        MountedFile open = await Mount.OpenAsync(_directory, file);
        byte[] content = _files.GetValueOrDefault(file, []);
        await CompareAsync(open, content);
        int most = Draws.Next(2) == 0 ? 1000 : LongestFile / 2;
        (int offset, int length) = (Draws.Next(most), 1 + Draws.Next(most));
        switch (Draws.Next(6))
        {
            case 0:
                await Mount.ResizeAsync(open, offset);
                Array.Resize(ref content, offset);
                break;
            case 1:
                await Mount.PunchAsync(open, offset, length);
                content.AsSpan(Math.Min(offset, content.Length)..Math.Min(offset + length, content.Length)).Clear();
                break;
            default:
                Array.Resize(ref content, Math.Max(content.Length, offset + length));
                Draws.NextBytes(content.AsSpan(offset, length));
                await Mount.WriteAsync(open, offset, content.AsMemory(offset, length));
                break;
        }

        _files[file] = content;
        await Mount.CloseAsync(open);
    }

    private async Task RenameAsync(string file, string newName)
    {
        await Mount.RenameAsync(_directory, file, newName);
        _files.Remove(file, out byte[]? content);
        _files[newName] = content!;
    }

    private async Task RemoveAsync(string file)
    {
        await Mount.RemoveAsync(_directory, file);
        _files.Remove(file);
    }

    private async Task RemoveWhileOpenAsync(string file)
    {
        (MountedFile open, byte[] content) = (await Mount.OpenAsync(_directory, file, creates: false), _files[file]);
        await RemoveAsync(file);
        await PauseAsync(Cluster.Scenario.ThinkTime * 3);
        await CompareAsync(open, content);
        Cluster.Trace.Add(TraceKind.Complete, Name, Cluster.Loop.Now, "closes a removed file");
        try
        {
            await Mount.CloseAsync(open);
        }
        catch (Nfs4Exception e) when (e is { Status: NfsStatus.BadStateId, IsRepeated: true } && open.IsStale)
        {
            // The first try has freed the removed file, and its server has died before it could answer.
            Cluster.Coverage.Count("share.last_close_repeated");
            Cluster.Coverage.Exempts(Exemption.RepeatedAtNextServer);
        }
    }

    private async Task CompareAsync(MountedFile open, byte[] content)
    {
        var read = new byte[LongestFile + 1];
        int length = await Mount.ReadAsync(open, 0, read);
        if (!read.AsSpan(0, length).SequenceEqual(content))
        {
            throw new SimulationFailedException(
                $"a file of {Name} has {length} of {content.Length} bytes, and differs at "
                    + $"{read.AsSpan(0, length).CommonPrefixLength(content)}"
            );
        }
    }

    private async Task CompareListingAsync()
    {
        List<(string Name, long Size)> listed = await Mount.ListAsync(_directory);
        if (
            !listed
                .OrderBy(entry => entry.Name, StringComparer.Ordinal)
                .SequenceEqual(_files.Select(file => (file.Key, (long)file.Value.Length)))
        )
        {
            throw new SimulationFailedException(
                $"the directory of {Name} differs: it has {listed.Count} files, and should have {_files.Count}"
            );
        }
    }
}
