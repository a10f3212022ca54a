using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using Storage.Reactor;

namespace Storage.Files;

/// <summary>What a salvage has saved and lost.</summary>
/// <param name="Files">The files of all kinds that the new share has got.</param>
/// <param name="Bytes">The bytes of data that were copied.</param>
/// <param name="LossCount">The number of losses; 0 if the copy is whole.</param>
/// <param name="Losses">The first thousand of them.</param>
public sealed record ShareSalvageReport(long Files, long Bytes, long LossCount, IReadOnlyList<string> Losses);

/// <summary>Copies what can be read of a damaged share into a new one. Files whose names are lost go to
/// <c>/lost+found</c>, which only root can enter.</summary>
public sealed class ShareSalvage
{
    private const int FilesAtOnce = 32;

    private readonly ShareFileSystem _from;
    private readonly ShareFileSystem _to;
    private readonly ProblemList _losses;
    private readonly Action<long>? _progress;
    private readonly CancellationToken _cancellation;
    private readonly Dictionary<ulong, ulong> _copies = []; // the new numbers by the old ones
    private readonly Stack<(Inode Old, ulong Copy, string Path)> _directories = [];
    private readonly Queue<Task> _filling = [];
    private ulong _lostAndFound;
    private long _bytes;

    private ShareSalvage(
        ShareFileSystem from,
        ShareFileSystem to,
        ProblemList losses,
        Action<long>? progress,
        CancellationToken cancellation
    ) => (_from, _to, _losses, _progress, _cancellation) = (from, to, losses, progress, cancellation);

    /// <summary>Salvages a share.</summary>
    /// <param name="from">The damaged share, which does not change meanwhile, such as a snapshot.</param>
    /// <param name="to">A volume that was never written, and that nobody else uses.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="random">Draws the new share's salt.</param>
    /// <param name="progress">Is told the number of files that were copied so far; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ShareDamagedException">No superblock, page or batch of the log can be found.</exception>
    /// <exception cref="ShareStoppedException">A volume is gone or may no longer be used, or the new one is full.
    /// </exception>
    public static async Task<ShareSalvageReport> RunAsync(
        ShareDisk from,
        ShareDisk to,
        TimeProvider time,
        Random random,
        Action<long>? progress = null,
        CancellationToken cancellation = default
    )
    {
        var losses = new ProblemList();
        var rebuild = new TreeRebuild(from, losses, cancellation);
        using ShareFileSystem source = await FileSystemCheck.MountDamagedAsync(from, time, losses, rebuild);
        using ShareFileSystem target = await ShareFileSystem.MountAsync(to, new(time, random, new PageCache()));
        var salvage = new ShareSalvage(source, target, losses, progress, cancellation);
        try
        {
            await salvage.CopyAllAsync();
        }
        catch
        {
            target.Dispose();
            await Task.WhenAny(Task.WhenAll(salvage._filling)); // they end with the same failure
            throw;
        }

        await target.UnmountAsync();
        return new(salvage._copies.Count, salvage._bytes, losses.Count, losses.First);
    }

    private static T Expect<T>(FileResult<T> result) =>
        result.IsOk
            ? result.Value
            : throw new ShareStoppedException(
                result.Error == FileError.NoSpace
                    ? "the new share or its pool is full"
                    : $"the new share has answered {result.Error}"
            );

    private static NewAttributes AttributesOf(in Inode file) =>
        new()
        {
            Mode = file.Mode,
            User = file.User,
            Group = file.Group,
            Accessed = new(file.Accessed),
            Modified = new(file.Modified),
            Size = file.Type == FileType.Regular ? file.Size : null,
        };

    private static Inode InPlaceOfDirectory(ulong number) =>
        new(number, FileType.Directory) { Mode = 0b111_000_000, Links = 2 };

    private async Task CopyAllAsync()
    {
        _copies.Add(Inode.RootNumber, Inode.RootNumber);
        Inode? root = await FindAsync(Inode.RootNumber, "/");
        _directories.Push(
            (root is { IsDirectory: true } ? root.Value : InPlaceOfDirectory(Inode.RootNumber), Inode.RootNumber, "")
        );
        await CopyDirectoriesAsync();

        // Directories come first, so that their files keep their names.
        foreach (bool wantsDirectories in (bool[])[true, false])
        {
            await foreach ((byte[] key, _) in _from.Parts.Store.ScanAsync([]))
            {
                ulong number = TreeKeys.OwnerOf(key);
                if (
                    number >= Inode.FirstNumber
                    && !_copies.ContainsKey(number)
                    && (
                        wantsDirectories
                            ? TreeKeys.KindOf(key) is KeyKind.Name or KeyKind.Cookie
                            : TreeKeys.KindOf(key) == KeyKind.Inode
                    )
                    && (await FindAsync(number, $"file {number}") ?? InPlaceOfDirectory(number)) is { Links: > 0 } file
                )
                {
                    string name = await NameFoundAsync(number);
                    await CopyAsync(file, _lostAndFound, Encoding.ASCII.GetBytes(name), "/lost+found/" + name);
                    await CopyDirectoriesAsync();
                }
            }
        }

        await Task.WhenAll(_filling);
        await CopyUnclaimedDataAsync();
    }

    // A page that held many records is lost, and the first blocks of their files lie elsewhere.
    private async Task CopyUnclaimedDataAsync()
    {
        MetadataStore store = _from.Parts.Store;
        await foreach ((byte[] key, byte[]? data) in store.ScanAsync(TreeKeys.Of(TreeKeys.Apart, KeyKind.Inline)))
        {
            if (
                BinaryPrimitives.TryReadUInt64BigEndian(TreeKeys.SuffixOf(key), out ulong number)
                && !_copies.ContainsKey(number)
                && (await store.RunAsync<Inode?>(tree => InodeTable.FindStored(tree, number))).Value is null
            )
            {
                byte[] name = Encoding.ASCII.GetBytes(await NameFoundAsync(number));
                var wanted = new NewFile(FileType.Regular, NewAttributes.None);
                ulong copy = Expect(
                    await _to.Names.CreateAsync(FileCaller.Root, _lostAndFound, name, wanted)
                ).File.Number;
                _copies.Add(number, copy);
                BufferSegment block = ShareDisk.Rent(FileLimits.BlockBytes) with { Length = data!.Length };
                try
                {
                    data.CopyTo(block.Span);
                    Expect(await _to.Writes.WriteAsync(new(FileCaller.Root, copy), 0, block));
                    _bytes += data.Length;
                }
                finally
                {
                    block.Buffer!.Release();
                }
            }
        }
    }

    private async Task<string> NameFoundAsync(ulong number)
    {
        _lostAndFound = _lostAndFound == 0 ? await MakeLostAndFoundAsync() : _lostAndFound;
        string name = string.Create(CultureInfo.InvariantCulture, $"#{number}");
        _losses.Add($"the name of /lost+found/{name}");
        return name;
    }

    // The old share may have one, and anybody may have made it. Files whose directories are lost must not be shown
    // there.
    private async Task<ulong> MakeLostAndFoundAsync()
    {
        byte[] name = [.. "lost+found"u8];
        for (int i = 1; (await _to.Directories.LookUpAsync(FileCaller.Root, Inode.RootNumber, name)).IsOk; i++)
        {
            byte[] aside = Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"lost+found.{i}"));
            if (!(await _to.Directories.LookUpAsync(FileCaller.Root, Inode.RootNumber, aside)).IsOk)
            {
                Expect(
                    await _to.Names.RenameAsync(FileCaller.Root, (Inode.RootNumber, name), (Inode.RootNumber, aside))
                );
            }
        }

        return Expect(
            await _to.Names.CreateAsync(
                FileCaller.Root,
                Inode.RootNumber,
                name,
                new(FileType.Directory, NewAttributes.None)
            )
        ).File.Number;
    }

    private async ValueTask<Inode?> FindAsync(ulong number, string path)
    {
        FileResult<Inode?> found = await _from.Parts.Store.RunAsync<Inode?>(transaction =>
            InodeTable.FindStored(transaction, number)
        );
        _losses.Expect(found.Value is not null, () => $"the record of {path}");
        return found.Value;
    }

    private async Task CopyDirectoriesAsync()
    {
        while (_directories.TryPop(out (Inode Old, ulong Copy, string Path) directory))
        {
            // An entry that is lost in one order may be there in the other.
            long entries = 0;
            foreach (KeyKind order in (KeyKind[])[KeyKind.Cookie, KeyKind.Name])
            {
                await foreach (
                    TreeChange stored in _from.Parts.Store.ScanAsync(TreeKeys.Of(directory.Old.Number, order))
                )
                {
                    entries += await TryCopyAsync(stored, directory.Copy, directory.Path) ? 1 : 0;
                }

                if (entries > 0 && entries == directory.Old.Size)
                {
                    break;
                }
            }

            _losses.Expect(entries >= directory.Old.Size, () =>
                $"{directory.Old.Size - entries} entries of {directory.Path}/"
            );
            await FillAsync(directory.Old, directory.Copy, directory.Path + "/");
        }
    }

    private async ValueTask<bool> TryCopyAsync(TreeChange stored, ulong directory, string parentPath)
    {
        _cancellation.ThrowIfCancellationRequested();
        StoredEntry entry;
        try
        {
            entry = EntryTable.Decode(new TreeEntry(stored.Key, stored.Value));
        }
        catch (ShareDamagedException e)
        {
            _losses.Add($"{e.Message}, in {parentPath}/");
            return false;
        }

        string path = FilePaths.Below(parentPath, entry.Name);
        if (_copies.TryGetValue(entry.File, out ulong copy))
        {
            // It is a further name, or an entry that the other order has shown already.
            FileResult<FoundFile> linked = await _to.Names.LinkAsync(FileCaller.Root, copy, directory, entry.Name);
            return linked.Error == FileError.NoSpace ? Expect(linked).IsNew : linked.IsOk;
        }

        return await FindAsync(entry.File, path) is { } file && await CopyAsync(file, directory, entry.Name, path);
    }

    private async ValueTask<bool> CopyAsync(Inode file, ulong directory, byte[] name, string path)
    {
        byte[]? target =
            file.Type == FileType.SymbolicLink ? (await _from.Attributes.ReadLinkAsync(file.Number)).Value : [];
        var wanted = new NewFile(file.Type, NewAttributes.None) { Target = target ?? [], Device = file.Device };
        FileResult<FoundFile> created = await _to.Names.CreateAsync(FileCaller.Root, directory, name, wanted);
        if (created.Error is FileError.Exists or FileError.Invalid or FileError.NameTooLong)
        {
            _losses.Add($"{path}, whose name or target is damaged");
            return false;
        }

        ulong copy = _copies[file.Number] = Expect(created).File.Number;
        _progress?.Invoke(_copies.Count);
        if (file.IsDirectory)
        {
            _directories.Push((file, copy, path));
            return true;
        }

        _filling.Enqueue(FillAsync(file, copy, path));
        await (_filling.Count > FilesAtOnce ? _filling.Dequeue() : Task.CompletedTask);
        return true;
    }

    private async Task FillAsync(Inode file, ulong copy, string path)
    {
        var use = new FileUse(FileCaller.Root, copy);
        if (file.Type == FileType.Regular)
        {
            await CopyDataAsync(file, use, path);
        }

        int attributes = 0;
        foreach (
            byte[] name in file.AttributeCount == 0 ? [] : (await _from.Extended.ListAsync(file.Number)).Value ?? []
        )
        {
            if (
                await _from.Extended.GetAsync(FileCaller.Root, file.Number, name) is
                { Value: { Length: <= FileLimits.LongestAttribute } value }
            )
            {
                Expect(await _to.Extended.SetAsync(FileCaller.Root, copy, name, value, null));
                attributes++;
            }
        }

        _losses.Expect(attributes >= file.AttributeCount, () => $"extended attributes of {path}");
        Expect(await _to.Attributes.SetAsync(use, AttributesOf(file)));
    }

    private async Task CopyDataAsync(Inode file, FileUse copy, string path)
    {
        FileSystemParts parts = _from.Parts;
        long blocks = 0;
        long lost = file.HasInlineData
            ? await CopyRangeAsync(file, copy, 0, Math.Min(file.Size, FileLimits.BlockBytes))
            : 0;
        FileResult<FileExtent?> next = default(FileExtent);
        while ((next = await FindExtentAsync(next.Value!.Value.EndBlock)).Value is { } extent)
        {
            blocks += extent.Run.Count;
            lost += await CopyRangeAsync(file, copy, extent.Offset, Math.Min(file.Size, extent.ValidEnd));
        }

        lost += Math.Max(0, file.Blocks - blocks) * FileLimits.BlockBytes;
        _losses.Expect(lost == 0, () => $"{lost} bytes of {path}, which read as zeroes");

        ValueTask<FileResult<FileExtent?>> FindExtentAsync(long block) =>
            parts.Store.RunAsync<FileExtent?>(transaction => parts.Extents.Find(transaction, file.Number, block));
    }

    // Returns the bytes that cannot be read. Halving finds the lost blocks, so that their neighbours are saved.
    private async Task<long> CopyRangeAsync(Inode file, FileUse copy, long offset, long end)
    {
        _cancellation.ThrowIfCancellationRequested();
        long length = end - offset;
        using FileContent? content = length is > 0 and <= FileLimits.LongestTransfer
            ? (await _from.Reads.ReadAsync(new(FileCaller.Root, file.Number), offset, (int)length)).Value
            : null;
        if (content is null)
        {
            long middle = offset + (FileExtent.BlocksFor(length) / 2 * FileLimits.BlockBytes);
            return length <= FileLimits.BlockBytes
                ? Math.Max(0, length)
                : await CopyRangeAsync(file, copy, offset, middle) + await CopyRangeAsync(file, copy, middle, end);
        }

        BufferSegment data = ShareDisk.Rent(content.Length);
        try
        {
            content.CopyTo(data.Span);
            Expect(await _to.Writes.WriteAsync(copy, offset, data));
            _bytes += data.Length;
            return 0;
        }
        finally
        {
            data.Buffer!.Release();
        }
    }
}
