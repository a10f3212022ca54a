using System.Text;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.Files.Tests;

/// <summary>A loop on which a test mounts shares. At the test's end no buffer of a read or a write may be out.
/// </summary>
internal sealed class ShareBench
{
    [ThreadStatic]
    private static BufferPool? t_buffers;

    private readonly VirtualLoop _loop = new();
    private readonly List<ShareFileSystem> _mounted = [];

    private ShareBench(int seed) => Random = new Random(seed);

    public static BufferPool Buffers => t_buffers ??= new BufferPool(8 << 20);

    public Random Random { get; }

    public TimeProvider Time => _loop.TimeProvider;

    /// <summary>Whether shares may have the second format, also those that are mounted already.</summary>
    public bool IsRedundant { get; set; }

    public static void RunInBothFormats(int seed, Func<ShareBench, Task> test) =>
        RunInBothFormats([seed], (bench, _) => test(bench));

    public static void RunInBothFormats(IEnumerable<int> seeds, Func<ShareBench, int, Task> test)
    {
        foreach (int seed in seeds)
        {
            foreach (bool isRedundant in (bool[])[false, true])
            {
                Run(seed, bench =>
                {
                    bench.IsRedundant = isRedundant;
                    return test(bench, seed);
                });
            }
        }
    }

    public static void Run(int seed, Func<ShareBench, Task> test)
    {
        var bench = new ShareBench(seed);
        long before = Buffers.Outstanding;
        try
        {
            bench._loop.Run(() => test(bench), TimeSpan.FromHours(10));
            bench._loop.Run(
                () =>
                {
                    bench._mounted.ToList().ForEach(share => share.Dispose());
                    return bench.DelayAsync(1000);
                },
                TimeSpan.FromHours(1)
            );
            Assert.Equal(before, Buffers.Outstanding);
        }
        catch (Exception e)
        {
            throw new InvalidOperationException(
                $"seed={seed} step={bench._loop.Steps} redundant={bench.IsRedundant}",
                e
            );
        }
    }

    public static void Run(IEnumerable<int> seeds, Func<ShareBench, int, Task> test)
    {
        foreach (int seed in seeds)
        {
            Run(seed, bench => test(bench, seed));
        }
    }

    public CrashableVolume NewVolume(int objectOrder = 22, long size = FileLimits.SmallestShare) =>
        new(_loop, Random.Next(), size, objectOrder) { Buffers = Buffers };

    public MountOptions Options(PageCache? cache = null) =>
        new(Time, Random, cache ?? new PageCache()) { MayUpgrade = () => IsRedundant };

    /// <summary>Mounts a volume to which no client of an earlier mount comes back.</summary>
    public async Task<ShareFileSystem> MountAsync(CrashableVolume volume, MountOptions? options = null)
    {
        ShareFileSystem share = await ShareFileSystem.MountAsync(new ShareDisk(volume), options ?? Options());
        _mounted.Add(share);
        share.Stopped += _ => _mounted.Remove(share);
        share.ReleaseUnclaimed();
        return share;
    }

    public Task DelayAsync(int milliseconds) => Task.Delay(TimeSpan.FromMilliseconds(milliseconds), Time);

    /// <summary>Random bytes, none of which is zero.</summary>
    public byte[] Bytes(int count)
    {
        var bytes = new byte[count];
        Random.NextBytes(bytes);
        bytes.AsSpan().Replace((byte)0, (byte)1);
        return bytes;
    }

    /// <summary>Waits until all that can be freed is free, and a checkpoint has been written.</summary>
    public async Task SettleAsync(ShareFileSystem share)
    {
        do
        {
            share.Tick();
            await share.Parts.WhenReclaimedAsync();
            await share.Parts.Store.CheckpointAsync();
            await share.Parts.WhenReclaimedAsync();
            await share.Parts.Store.CheckpointAsync();
        } while (share.IsReclaiming);
    }

    public Task<ShareCheckReport> CheckAsync(CrashableVolume volume, bool readsData = false) =>
        FileSystemCheck.RunAsync(new ShareDisk(volume.Crash()), Time, readsData);

    public async Task ExpectSoundAsync(CrashableVolume volume) =>
        Assert.Equal("", string.Join("\n", (await CheckAsync(volume)).Problems));

    /// <summary>Removes all files, and expects that only the tree's runs stay taken.</summary>
    public async Task ExpectNoLeakAsync(ShareFileSystem share, CrashableVolume volume)
    {
        await share.EmptyAsync(Inode.RootNumber);
        await SettleAsync(share);
        List<BlockRun> runs = await RunsOfTreeAsync(share);
        ShareUsage usage = (await share.GetUsageAsync()).Ok();
        Assert.Equal((1, runs.Sum(run => (long)run.Bytes)), (usage.Files, usage.TotalBytes - usage.FreeBytes));
        await ExpectSoundAsync(volume);
    }

    /// <summary>Expects that the volume has data only where superblocks, log and tree lie.</summary>
    public static async Task ExpectDiscardedAsync(ShareFileSystem share, CrashableVolume volume)
    {
        List<BlockRun> runs = await RunsOfTreeAsync(share);
        long first = share.Parts.Store.Layout.FirstZone * share.Parts.Store.Layout.ZoneBlocks;
        Assert.DoesNotContain(volume.Blocks.Keys, block =>
            block >= first && !runs.Exists(run => run.Start <= block && block < run.End)
        );
    }

    private static async Task<List<BlockRun>> RunsOfTreeAsync(ShareFileSystem share)
    {
        MetadataStore store = share.Parts.Store;
        List<BlockRun> runs = await store.ListRunsAsync(KeyKind.PageRun);
        await foreach (TreeChange entry in store.ScanAsync(TreeKeys.Of(TreeKeys.Share, KeyKind.ScatteredPage)))
        {
            runs.AddRange(ScatteredPage.Decode(new(entry.Key, entry.Value), store.Layout, store.Disk.Size).Runs);
        }

        return runs;
    }
}

/// <summary>Short forms of operations. Root carries them out unless a caller is named.</summary>
internal static class ShareCalls
{
    public const ulong Top = Inode.RootNumber;

    public static FileCaller Root => FileCaller.Root;

    public static byte[] Name(string name) => Encoding.ASCII.GetBytes(name);

    public static string Text(byte[] name) => Encoding.ASCII.GetString(name);

    public static FileUse Use(ulong file) => new(Root, file);

    public static T Ok<T>(this FileResult<T> result)
    {
        Assert.True(result.IsOk, result.IsOk ? null : $"the answer is {result.Error}");
        return result.Value;
    }

    public static ValueTask<FileResult<FoundFile>> TryMakeAsync(
        this ShareFileSystem share,
        ulong directory,
        string name,
        FileType type = FileType.Regular
    ) => share.Names.CreateAsync(Root, directory, Name(name), new(type, NewAttributes.None));

    public static async Task<ulong> MakeAsync(
        this ShareFileSystem share,
        ulong directory,
        string name,
        FileType type = FileType.Regular
    ) => (await share.TryMakeAsync(directory, name, type)).Ok().File.Number;

    public static async Task<ulong> MakeAsync(this ShareFileSystem share, ulong directory, string name, byte[] data)
    {
        ulong file = await share.MakeAsync(directory, name);
        (await share.WriteAsync(file, 0, data)).Ok();
        return file;
    }

    /// <summary>Creates empty files, 64 at a time.</summary>
    public static async Task MakeManyAsync(this ShareFileSystem share, ulong directory, IEnumerable<string> names)
    {
        foreach (string[] some in names.Chunk(64))
        {
            await Task.WhenAll(some.Select(name => share.MakeAsync(directory, name)));
        }
    }

    public static async Task<ulong> FindAsync(this ShareFileSystem share, ulong directory, string name) =>
        (await share.Directories.LookUpAsync(Root, directory, Name(name))).Ok().File.Number;

    public static async Task<FileError> RemoveAsync(this ShareFileSystem share, ulong directory, string name) =>
        (await share.Names.RemoveAsync(Root, directory, Name(name), null)).Error;

    public static async Task<FileError> ResizeAsync(this ShareFileSystem share, ulong file, long size) =>
        (await share.Attributes.SetAsync(Use(file), new() { Size = size })).Error;

    public static async Task<FileResult<FileChange>> WriteAsync(
        this ShareFileSystem share,
        ulong file,
        long offset,
        byte[] bytes,
        FileCaller? caller = null
    )
    {
        BufferSegment data = ShareBench.Buffers.Rent(bytes.Length).Slice(0, bytes.Length);
        try
        {
            bytes.CopyTo(data.Span);
            return await share.Writes.WriteAsync(new(caller ?? Root, file), offset, data);
        }
        finally
        {
            data.Buffer!.Release();
        }
    }

    public static async Task<FileResult<byte[]>> ReadAsync(
        this ShareFileSystem share,
        ulong file,
        long offset = 0,
        int length = FileLimits.LongestTransfer
    )
    {
        FileResult<FileContent> read = await share.Reads.ReadAsync(Use(file), offset, length);
        using FileContent? content = read.Value;
        var bytes = new byte[content?.Length ?? 0];
        content?.CopyTo(bytes);
        return new(read.Error, bytes);
    }

    public static async Task<List<ListedFile>> ListAsync(this ShareFileSystem share, ulong directory)
    {
        var all = new List<ListedFile>();
        List<ListedFile> some;
        do
        {
            ulong cookie = all is [.., var last] ? last.Cookie : 0;
            some = (await share.Directories.ListAsync(Root, directory, cookie, Directories.EntriesAtOnce)).Ok();
            all.AddRange(some);
        } while (some.Count == Directories.EntriesAtOnce);

        return all;
    }

    public static async Task EmptyAsync(this ShareFileSystem share, ulong directory)
    {
        foreach (ListedFile[] some in (await share.ListAsync(directory)).Chunk(32))
        {
            await Task.WhenAll(
                some.Select(async entry =>
                {
                    await (entry.File.IsDirectory ? share.EmptyAsync(entry.File.Number) : Task.CompletedTask);
                    (await share.Names.RemoveAsync(Root, directory, entry.Name, null)).Ok();
                })
            );
        }
    }
}
