using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>A small share with files of every kind, in a tree of two levels. Its content is the same each time.
/// </summary>
internal static class SampleShare
{
    public const long Time = 1_234_567_890_123_456_789;

    /// <summary>Bytes that tell where they belong, and that compress well.</summary>
    public static byte[] Pattern(int length, int salt) =>
        [.. Enumerable.Range(0, length).Select(i => (byte)(1 + (((i / 97) + salt) % 255)))];

    /// <summary>Leaves a checkpoint, and three batches in the log behind it.</summary>
    public static async Task<CrashableVolume> MakeAsync(ShareBench bench)
    {
        CrashableVolume volume = bench.NewVolume(16);
        using ShareFileSystem share = await bench.MountAsync(volume);
        ulong folder = await share.MakeAsync(Top, "folder", FileType.Directory);
        ulong large = await share.MakeAsync(folder, "large", Pattern(70_000, 1));
        (await share.WriteAsync(large, 1L << 40, Pattern(100, 2))).Ok();
        (await share.Names.LinkAsync(Root, large, Top, Name("second name"))).Ok();
        (await share.Extended.SetAsync(Root, large, Name("note"), Pattern(5000, 3), null)).Ok();
        var attributes = new NewAttributes
        {
            Mode = 0b100_111_101_000,
            User = 7,
            Group = 8,
            Accessed = new(Time - 1),
            Modified = new(Time),
        };
        (await share.Attributes.SetAsync(Use(large), attributes)).Ok();
        NewFile link = new(FileType.SymbolicLink, NewAttributes.None) { Target = Name("folder/large") };
        (await share.Names.CreateAsync(Root, Top, Name("link"), link)).Ok();
        NewFile device = new(FileType.BlockDevice, NewAttributes.None) { Device = 0x8_0000_0001 };
        (await share.Names.CreateAsync(Root, Top, Name("device"), device)).Ok();
        ulong small = await share.MakeAsync(folder, "small", FileType.Directory);
        await Task.WhenAll(Enumerable.Range(0, 30).Select(i => share.MakeAsync(small, $"{i}", Pattern(2000, i))));
        Assert.Equal(FileError.None, await share.Clients.MarkAsync(Name("client"), ClientMarks.Locks));
        await share.Parts.Store.CheckpointAsync();
        Assert.Equal(1, share.Parts.Store.Tree.Root.Level);
        await share.MakeAsync(Top, "late", Pattern(5000, 4));
        (await share.Names.RenameAsync(Root, (Top, Name("late")), (folder, Name("renamed")))).Ok();
        return volume;
    }

    public static ShareSuperblock SuperblockOf(CrashableVolume volume) =>
        ShareSuperblock.TryDecode(volume.Peek(ShareLayout.FirstSuperblock, FileLimits.BlockBytes))!;

    /// <summary>The places of the root's children.</summary>
    public static List<PagePointer> LeavesOf(CrashableVolume volume)
    {
        TreePage root = RootOf(volume);
        return [.. Enumerable.Range(0, root.Count).Select(i => PagePointer.Read(root.ValueAt(i)))];
    }

    public static TreePage RootOf(CrashableVolume volume)
    {
        var root = new TreePage();
        volume.Peek(SuperblockOf(volume).Root.Block * FileLimits.BlockBytes, TreePage.Bytes).CopyTo(root.Memory, 0);
        Assert.True(root.TryParse(level: 1));
        return root;
    }

    /// <summary>Describes all files by their paths, without their numbers.</summary>
    public static async Task<List<string>> DescribeAsync(ShareFileSystem share, ulong directory = Top, string path = "")
    {
        var lines = new List<string>();
        foreach ((byte[] name, _, Inode inode) in await share.ListAsync(directory))
        {
            ModelFile file = await ModelFile.LoadAsync(share, inode.Number);
            lines.Add(
                $"{path}/{Text(name)} {(inode.Type, inode.Mode, inode.Links, inode.User, inode.Group, inode.Size)}"
                    + $" {(inode.Accessed, inode.Modified)} {(inode.IsDirectory ? "" : file.Detail)}"
                    + string.Concat(file.Attributes.Select(pair => $" {pair.Key}={Sum(pair.Value)}"))
                    + string.Concat(
                        file.Blocks.OrderBy(pair => pair.Key).Select(pair => $" {pair.Key}:{Sum(pair.Value)}")
                    )
            );
            lines.AddRange(inode.IsDirectory ? await DescribeAsync(share, inode.Number, $"{path}/{Text(name)}") : []);
        }

        return lines;

        static uint Sum(byte[] bytes) => Coding.Crc32C.Compute(bytes);
    }
}
