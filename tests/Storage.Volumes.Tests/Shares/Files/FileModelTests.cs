using System.Runtime.InteropServices;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed partial class FileModelTests
{
    [Fact]
    [Sweep]
    public void RandomOperationsAgreeWithAModelAndLeakNothing() =>
        ShareBench.RunInBothFormats(Effort.Seeds(2, 40, first: 2), (bench, seed) =>
            RunUsersAsync(bench, seed, longNames: 0)
        );

    [Fact]
    [Sweep]
    public void RandomOperationsAgreeWithAModelInATreeOfThreeLevels() =>
        ShareBench.RunInBothFormats(Effort.Seeds(1, 6), (bench, seed) => RunUsersAsync(bench, seed, longNames: 3000));

    [Fact]
    public void AListingMeetsEachLastingEntryOnceWhileOthersComeGoAndAreRenamed() => ShareBench.Run(1, async bench =>
        {
            ShareFileSystem share = await bench.MountAsync(bench.NewVolume());
            await share.MakeManyAsync(Top, Enumerable.Range(0, 300).Select(i => $"{i}"));
            HashSet<ulong> lasting = [.. (await share.ListAsync(Top)).Select(entry => entry.File.Number)];
            var seen = new HashSet<ulong>();
            ulong cookie = 0;
            while ((await share.Directories.ListAsync(Root, Top, cookie, 7)).Ok() is [.., var last] some)
            {
                Assert.All(some, entry => Assert.True(seen.Add(entry.File.Number)));
                cookie = last.Cookie;
                (await share.Names.RenameAsync(Root, (Top, last.Name), (Top, Name($"z{cookie}")))).Ok();
                byte[] victim = Name($"{bench.Random.Next(300)}");
                lasting.Remove((await share.Directories.LookUpAsync(Root, Top, victim)).Value.File.Number);
                await share.RemoveAsync(Top, Text(victim));
                await (some.Count == 7 ? share.MakeAsync(Top, $"new{cookie}") : Task.CompletedTask);
            }

            Assert.Superset(lasting, seen);
        });

    [Fact]
    public void SeeksFindDataAndHolesInWholeBlocks() => ShareBench.Run(1, async bench =>
        {
            ShareFileSystem share = await bench.MountAsync(bench.NewVolume());
            ulong file = await share.MakeAsync(Top, "f", bench.Bytes(10));
            (await share.WriteAsync(file, 20_000, bench.Bytes(5000))).Ok();
            Assert.Equal(FileError.None, await share.Space.AllocateAsync(Use(file), 28_672, 20_000));
            Assert.Equal(4096, await SeekAsync(5, wantsData: false));
            Assert.Equal(16_384, await SeekAsync(4096, wantsData: true));
            Assert.Equal(28_672, await SeekAsync(17_000, wantsData: false));
            Assert.Equal(48_672, await SeekAsync(28_672, wantsData: true));
            (await share.WriteAsync(file, FileLimits.LargestFile - 3, [1, 2, 3])).Ok();
            Assert.Equal(FileLimits.LargestFile - 4096, await SeekAsync(28_672, wantsData: true));
            Assert.Equal([0, 1, 2, 3], (await share.ReadAsync(file, FileLimits.LargestFile - 4, 9)).Ok());
            Assert.Equal(FileError.TooLarge, (await share.WriteAsync(file, FileLimits.LargestFile, [1])).Error);

            async Task<long> SeekAsync(long offset, bool wantsData) =>
                (await share.Reads.SeekAsync(Use(file), offset, wantsData)).Ok().Offset;
        });

    [Fact]
    [Sweep]
    public void NameOperationsAnswerAsTheMachinesFileSystemDoes() =>
        ShareBench.Run(Effort.Seeds(2, 30), async (bench, _) =>
        {
            DirectoryInfo folder = Directory.CreateTempSubdirectory("share-names-");
            try
            {
                await CompareAsync(bench, await bench.MountAsync(bench.NewVolume()), folder.FullName + "/");
            }
            finally
            {
                folder.Delete(recursive: true);
            }
        });

    private static async Task RunUsersAsync(ShareBench bench, int seed, int longNames)
    {
        CrashableVolume volume = bench.NewVolume(seed % 2 == 0 ? 22 : 16, 128 << 20);
        volume.IgnoresDiscards = seed % 4 >= 2;
        ShareFileSystem share = await bench.MountAsync(volume, bench.Options(new PageCache(3, 3)));
        var users = new List<RandomUser>();
        for (int i = 0; i < 3; i++)
        {
            users.Add(
                new(bench, share, await share.MakeAsync(Top, $"user{i}", FileType.Directory)) { SendsBursts = true }
            );
        }

        await Task.WhenAll([
            share.MakeManyAsync(Top, Enumerable.Range(0, longNames).Select(_ => $"{bench.Random.NextInt64(), 255}")),
            .. users.Select(user => user.RunAsync(500)),
        ]);
        Assert.InRange(share.Parts.Store.Tree.Root.Level, longNames == 0 ? 1 : 2, 2);
        await Task.WhenAll(users.Select(user => user.ExpectAsync(share, user.States.Count - 1)));
        await bench.ExpectSoundAsync(volume);
        await bench.SettleAsync(share);
        await share.UnmountAsync();

        share = await bench.MountAsync(volume, bench.Options(new PageCache(3, 3)));
        await Task.WhenAll(users.Select(user => user.ExpectAsync(share, user.States.Count - 1)));
        await bench.ExpectNoLeakAsync(share, volume);
        await (volume.IgnoresDiscards ? Task.CompletedTask : ShareBench.ExpectDiscardedAsync(share, volume));
    }

    private static async Task CompareAsync(ShareBench bench, ShareFileSystem share, string folder)
    {
        const int LinuxNotEmpty = 39;
        for (int i = 0; i < 1000; i++)
        {
            (string one, string other, int kind) = (PickPath(), PickPath(), bench.Random.Next(6));
            if (await ResolveAsync(one) is not { } from || await ResolveAsync(other) is not { } to)
            {
                continue;
            }

            int outcome = kind switch
            {
                0 => MakeDirectory(folder + one, 0b111_000_000),
                1 => MakeFifo(folder + one, 0b110_000_000),
                2 => Unlink(folder + one),
                3 => RemoveDirectory(folder + one),
                4 => Rename(folder + one, folder + other),
                _ => Link(folder + one, folder + other),
            };
            int number = outcome == 0 ? 0 : Marshal.GetLastPInvokeError();
            FileError error = kind switch
            {
                0 => (await share.TryMakeAsync(from.Directory, Text(from.Name), FileType.Directory)).Error,
                1 => (await share.TryMakeAsync(from.Directory, Text(from.Name), FileType.Fifo)).Error,
                2 or 3 => (await share.Names.RemoveAsync(Root, from.Directory, from.Name, kind == 3)).Error,
                4 => (await share.Names.RenameAsync(Root, from, to)).Error,
                _ => await share.Directories.LookUpAsync(Root, from.Directory, from.Name) is { IsOk: true } found
                    ? (await share.Names.LinkAsync(Root, found.Value.File.Number, to.Directory, to.Name)).Error
                    : FileError.NoEntry,
            };

            // NFS has its own answer to a link to a directory. A file that is renamed over a directory above it breaks
            // two rules, and POSIX lets either be reported.
            FileError expected = (kind, number) switch
            {
                (5, (int)FileError.NotOwner) => FileError.IsDirectory,
                (4, LinuxNotEmpty) when File.Exists(folder + one) => FileError.IsDirectory,
                (_, LinuxNotEmpty) => FileError.NotEmpty,
                _ => (FileError)number,
            };
            Assert.Equal((kind, one, other, expected), (kind, one, other, error));
        }

        Assert.Equal(
            Directory
                .GetFileSystemEntries(folder, "*", SearchOption.AllDirectories)
                .Select(path => path[folder.Length..] + (Directory.Exists(path) ? "/" : ""))
                .Order(StringComparer.Ordinal),
            Paths(await ModelFile.LoadTreeAsync(share, Top), Top, "").Order(StringComparer.Ordinal)
        );

        string PickPath() => string.Join('/', bench.Random.GetItems<char>("abc", bench.Random.Next(1, 4)));

        async Task<(ulong Directory, byte[] Name)?> ResolveAsync(string path)
        {
            ulong directory = Top;
            foreach (string name in path.Split('/')[..^1])
            {
                Inode file = (await share.Directories.LookUpAsync(Root, directory, Name(name))).Value.File;
                directory = file.IsDirectory ? file.Number : 0;
            }

            return directory == 0 ? null : (directory, Name(path[^1..]));
        }
    }

    private static IEnumerable<string> Paths(Dictionary<ulong, ModelFile> files, ulong directory, string above) =>
        files[directory]
            .Entries.SelectMany(entry =>
                files[entry.Value].IsDirectory
                    ? Paths(files, entry.Value, $"{above}{entry.Key}/").Append($"{above}{entry.Key}/")
                    : [above + entry.Key]
            );

    [LibraryImport("libc", EntryPoint = "mkdir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MakeDirectory(string path, int mode);

    [LibraryImport("libc", EntryPoint = "mkfifo", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MakeFifo(string path, int mode);

    [LibraryImport("libc", EntryPoint = "unlink", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Unlink(string path);

    [LibraryImport("libc", EntryPoint = "rmdir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int RemoveDirectory(string path);

    [LibraryImport("libc", EntryPoint = "rename", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Rename(string from, string to);

    [LibraryImport("libc", EntryPoint = "link", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Link(string from, string to);
}
