using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class FilePermissionTests
{
    // The folder belongs to 3:30, and the file in it to 1:10. The result is an error, or mode, owner and group.
    [Theory]
    [InlineData("777", "600", "stranger", "remove", "gone")]
    [InlineData("755", "666", "owner", "remove", "Access")]
    [InlineData("776", "666", "owner", "remove", "Access")]
    [InlineData("1777", "666", "stranger", "remove", "NotOwner")]
    [InlineData("1777", "666", "stranger", "rename", "NotOwner")]
    [InlineData("1777", "666", "stranger", "replace", "NotOwner")]
    [InlineData("1777", "600", "owner", "remove", "gone")]
    [InlineData("1777", "600", "landlord", "remove", "gone")]
    [InlineData("1000", "600", "root", "remove", "gone")]
    [InlineData("755", "600", "stranger", "create", "Access")]
    [InlineData("777", "600", "stranger", "create", "2755 4:40")]
    [InlineData("2777", "600", "stranger", "create", "755 4:30")]
    [InlineData("2777", "600", "stranger", "mkdir", "2700 4:30")]
    [InlineData("777", "600", "stranger", "mknod", "NotOwner")]
    [InlineData("777", "666", "member", "chmod", "NotOwner")]
    [InlineData("777", "0", "owner", "chmod", "6755 1:10")]
    [InlineData("777", "0", "outsider", "chmod", "4755 1:10")]
    [InlineData("777", "666", "owner", "chown", "NotOwner")]
    [InlineData("777", "6755", "root", "chown", "755 2:10")]
    [InlineData("777", "6744", "owner", "chgrp", "2744 1:11")]
    [InlineData("777", "666", "outsider", "chgrp", "NotOwner")]
    [InlineData("777", "666", "member", "chgrp", "NotOwner")]
    [InlineData("777", "6775", "member", "write", "775 1:10")]
    [InlineData("777", "6775", "member", "truncate", "775 1:10")]
    [InlineData("777", "2664", "member", "write", "2664 1:10")]
    [InlineData("777", "6775", "root", "write", "6775 1:10")]
    [InlineData("777", "646", "member", "write", "Access")]
    [InlineData("777", "664", "stranger", "truncate", "Access")]
    [InlineData("777", "660", "stranger", "read", "Access")]
    [InlineData("777", "711", "stranger", "read", "711 1:10")]
    [InlineData("777", "664", "member", "touch", "664 1:10")]
    [InlineData("777", "664", "stranger", "touch", "Access")]
    [InlineData("777", "666", "member", "backdate", "NotOwner")]
    [InlineData("777", "664", "stranger", "setxattr", "Access")]
    [InlineData("711", "666", "stranger", "list", "Access")]
    public void RightsFollowPosix(string folderMode, string fileMode, string who, string operation, string result) =>
        ShareBench.Run(1, async bench =>
        {
            ShareFileSystem share = await bench.MountAsync(bench.NewVolume());
            ulong folder = await share.MakeAsync(Top, "folder", FileType.Directory);
            ulong file = await share.MakeAsync(folder, "f");
            await GiveAsync(await share.MakeAsync(folder, "strangers"), "600", 4);
            await GiveAsync(file, fileMode, 1);
            await GiveAsync(folder, folderMode, 3);
            FileCaller caller = who switch
            {
                "owner" => new(1, 10, [11]),
                "outsider" => new(1, 12, []),
                "member" => new(2, 11, [10]),
                "landlord" => new(3, 30, []),
                "stranger" => new(4, 40, []),
                _ => Root,
            };
            FileError error = await TryAsync(share, new(caller, file), folder, operation);
            List<ListedFile> entries = await share.ListAsync(folder);
            Inode after = (entries.Count == 3 ? entries[2] : entries[0]).File;
            Assert.Equal(
                result,
                error != FileError.None ? $"{error}"
                    : entries.Count == 1 ? "gone"
                    : $"{Convert.ToString(after.Mode, 8)} {after.User}:{after.Group}"
            );

            async Task GiveAsync(ulong number, string mode, uint user) =>
                (
                    await share.Attributes.SetAsync(
                        Use(number),
                        new()
                        {
                            Mode = Convert.ToInt32(mode, 8),
                            User = user,
                            Group = 10 * user,
                        }
                    )
                ).Ok();
        });

    private static async Task<FileError> TryAsync(ShareFileSystem share, FileUse use, ulong folder, string operation)
    {
        FileCaller caller = use.Caller;
        return operation switch
        {
            "remove" => (await share.Names.RemoveAsync(caller, folder, Name("f"), null)).Error,
            "rename" => (await share.Names.RenameAsync(caller, (folder, Name("f")), (folder, Name("g")))).Error,
            "replace" => (
                await share.Names.RenameAsync(caller, (folder, Name("strangers")), (folder, Name("f")))
            ).Error,
            "create" => await CreateAsync(FileType.Regular, 0b010_111_101_101),
            "mkdir" => await CreateAsync(FileType.Directory, 0b111_000_000),
            "mknod" => await CreateAsync(FileType.BlockDevice, 0b110_000_000),
            "chmod" => await SetAsync(new() { Mode = 0b110_111_101_101 }),
            "chown" => await SetAsync(new() { User = 2 }),
            "chgrp" => await SetAsync(new() { Group = 11 }),
            "truncate" => await SetAsync(new() { Size = 1 }),
            "touch" => await SetAsync(new() { Modified = new NewTime(null) }),
            "backdate" => await SetAsync(new() { Modified = new NewTime(5) }),
            "write" => (await share.WriteAsync(use.File, 0, [1], caller)).Error,
            "read" => (await share.Reads.ReadAsync(use, 0, 1)).Error,
            "setxattr" => (await share.Extended.SetAsync(caller, use.File, Name("a"), [1], null)).Error,
            _ => (await share.Directories.ListAsync(caller, folder, 0, 1)).Error,
        };

        async Task<FileError> SetAsync(NewAttributes attributes) =>
            (await share.Attributes.SetAsync(use, attributes)).Error;

        async Task<FileError> CreateAsync(FileType type, int mode) =>
            (await share.Names.CreateAsync(caller, folder, Name("new"), new(type, new() { Mode = mode }))).Error;
    }
}
