namespace Storage.Files;

/// <summary>What a check has found.</summary>
/// <param name="Files">The files of all kinds, directories included.</param>
/// <param name="Directories">The directories.</param>
/// <param name="UsedBytes">The bytes of all blocks that are taken.</param>
/// <param name="ProblemCount">The number of problems; 0 if the share is sound.</param>
/// <param name="Problems">The first thousand of them.</param>
public sealed record ShareCheckReport(
    long Files,
    long Directories,
    long UsedBytes,
    long ProblemCount,
    IReadOnlyList<string> Problems
)
{
    /// <summary>One path of each file that those problems name, if the file has a name.</summary>
    public IReadOnlyList<string> DamagedPaths { get; init; } = [];
}

/// <summary>Reads all of a share's tree, and checks that its entries agree with each other. It writes
/// nothing.</summary>
public static class FileSystemCheck
{
    /// <summary>Checks a volume that does not change meanwhile, such as a snapshot.</summary>
    /// <param name="disk">The volume.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="readsData">Reads the data of all files too, to find blocks that are lost.</param>
    /// <param name="progress">Is told the number of files that were checked so far; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ShareStoppedException">The volume is gone, or may no longer be read.</exception>
    public static async Task<ShareCheckReport> RunAsync(
        ShareDisk disk,
        TimeProvider time,
        bool readsData,
        Action<long>? progress = null,
        CancellationToken cancellation = default
    )
    {
        var problems = new ProblemList();
        try
        {
            using ShareFileSystem mounted = await MountDamagedAsync(disk, time, problems);
            return await CheckAsync(mounted.Parts, readsData, problems, progress, cancellation);
        }
        catch (ShareDamagedException e)
        {
            problems.Add(e.Message);
            return new(0, 0, 0, problems.Count, problems.First);
        }
    }

    /// <summary>Mounts what can be read of a share.</summary>
    /// <exception cref="ShareDamagedException">Both superblocks are damaged, and none was rebuilt.</exception>
    internal static ValueTask<ShareFileSystem> MountDamagedAsync(
        ShareDisk disk,
        TimeProvider time,
        ProblemList problems,
        TreeRebuild? rebuild = null
    ) =>
        ShareFileSystem.MountAsync(
            disk,
            new MountOptions(time, new Random(0), new PageCache())
            {
                IsReadOnly = true,
                SkipsDamage = true,
                Damaged = problems.Add,
                Rebuild = rebuild,
            }
        );

    private static async Task<ShareCheckReport> CheckAsync(
        FileSystemParts parts,
        bool readsData,
        ProblemList problems,
        Action<long>? progress,
        CancellationToken cancellation
    )
    {
        MetadataStore store = parts.Store;
        var blocks = new BlockCheck(parts, problems);
        var files = new FileCheck(problems);
        await foreach ((byte[] key, byte[]? value) in store.ScanAsync([]))
        {
            cancellation.ThrowIfCancellationRequested();
            try
            {
                if (TreeKeys.KindOf(key) == KeyKind.Extent)
                {
                    var extent = FileExtent.Decode(new TreeEntry(key, value), store.Layout, store.Disk.Size);
                    blocks.Use(extent.Run);
                    files.Add(TreeKeys.OwnerOf(key), extent);
                    if (readsData && !await store.Disk.TryReadAsync(extent.Run.Offset, new byte[extent.ValidBytes]))
                    {
                        string range = $"between bytes {extent.Offset} and {extent.ValidEnd}";
                        problems.Add(TreeKeys.OwnerOf(key), $"has lost data {range}");
                    }
                }
                else if (!blocks.TryAdd(new TreeEntry(key, value)))
                {
                    files.Add(new TreeEntry(key, value));
                    progress?.Invoke(files.Files);
                    if (TreeKeys.KindOf(key) == KeyKind.Inode && files.File is { IsInlineApart: true } file)
                    {
                        files.AddApart(
                            (await store.RunAsync<int>(tree => InodeTable.FindInline(tree, file).Length)).Value
                        );
                    }
                }
            }
            catch (ShareDamagedException e)
            {
                problems.Add(e.Message);
            }
        }

        files.Finish();
        problems.Expect(!store.Superblocks.LacksCopy, () =>
            "one of its two superblocks is lost or damaged; the next change of a file writes it again"
        );
        long used = blocks.Finish(files.Totals);
        try
        {
            await CheckPagesAsync(store, problems, cancellation);
        }
        catch (ShareDamagedException e)
        {
            problems.Add(e.Message);
        }

        List<string> paths = await problems.NameFilesAsync(store, cancellation);
        return new(files.Files, files.Directories, used * FileLimits.BlockBytes, problems.Count, problems.First)
        {
            DamagedPaths = paths,
        };
    }

    private static async Task CheckPagesAsync(MetadataStore store, ProblemList problems, CancellationToken cancellation)
    {
        const int PagesAtOnce = 16;
        var pages = new List<(PagePointer Pointer, int Level)>();
        await store.LoadSpaceAsync((pointer, level, _) => pages.Add((pointer, level)));
        foreach (
            (PagePointer Pointer, int Level)[] some in pages.Where(one => one.Pointer.Copy != 0).Chunk(PagesAtOnce)
        )
        {
            cancellation.ThrowIfCancellationRequested();
            foreach (
                (long Damaged, byte[] Sound)? copies in await Task.WhenAll(
                    some.Select(one => store.Loader.CompareCopiesAsync(one.Pointer, one.Level))
                )
            )
            {
                problems.Expect(copies is null, () =>
                    $"the page at block {ScatteredPage.FirstBlockOf(copies!.Value.Damaged)} is lost or damaged, but "
                    + "its copy is sound: run 'storage lost repair'"
                );
            }
        }
    }
}
