using System.Diagnostics;
using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>An open store checks what its next mount needs, and outlasts a full file system.</summary>
public sealed class StoreScrubTests
{
    private const int Block = StoreLimits.BlockSize;
    private static readonly CollectionId C = new(new PgId(1, 0));

    [Theory]
    [InlineData(false, 9, "the superblock:")]
    [InlineData(false, Block + 40, "the superblock's copy")]
    [InlineData(false, (3 * Block) + 17, "the data device's mount stamp")]
    [InlineData(true, 20, "the journal's label")]
    [InlineData(true, Block + 20, "the copy of the journal's label")]
    [InlineData(true, (3 * Block) + 17, "the journal device's mount stamp")]
    [InlineData(true, (1 << 20) + 70, "the journal:")]
    public void WhatAMountReadsFromTheDevicesIsWrittenAnew(bool isJournal, int at, string what)
    {
        using var kit = new StoreKit(StoreKit.Small with { SeparateJournal = true });
        DiskObjectStore store = kit.Open();
        Scrub(kit, store); // the kit makes no copies of the first blocks
        Write(kit, store, 0, 3);
        Assert.Empty(Scrub(kit, store).Mended);

        (isJournal ? kit.JournalImage : kit.Image)[at] ^= 0x55;
        FileFindings findings = Scrub(kit, store);
        Assert.StartsWith(what, Assert.Single(findings.Mended));
        Assert.Empty(findings.Damaged);
        Assert.Empty(Scrub(kit, store).Mended);
        AssertWholeAfterCrash(kit, store, 3);
    }

    [Fact]
    public void ABlockThatStaysUnreadableIsNamedAlsoAfterARestart()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open();
        kit.Unreadable.Add(Block);
        Assert.StartsWith("the superblock's copy", Assert.Single(Scrub(kit, store).Damaged));
        kit.Unreadable.Clear();
        kit.Close(store);

        store = kit.Open();
        Assert.NotEmpty(store.KnownDamage);
        Scrub(kit, store);
        kit.Close(store);
        store = kit.Open();
        Assert.Empty(store.KnownDamage);
        kit.Close(store);
    }

    [Theory]
    [InlineData("MANIFEST-*", false)]
    [InlineData("MANIFEST-*", true)]
    [InlineData("CURRENT", false)]
    [InlineData("CURRENT", true)]
    public void TheListOfTheDatabasesFilesIsWrittenAnew(string pattern, bool isRemoved)
    {
        using var kit = new StoreKit();
        DiskObjectStore store = OpenFilled(kit, 20);
        string path = Directory.GetFiles(Path.Combine(kit.Directory, "db"), pattern).Single();
        if (isRemoved)
        {
            File.Delete(path);
        }
        else
        {
            Flip(path, new FileInfo(path).Length - 3);
        }

        FileFindings findings = Scrub(kit, store);
        Assert.StartsWith("the database's manifest", Assert.Single(findings.Mended));
        Assert.Empty(findings.Damaged);
        AssertWholeAfterCrash(kit, store, 20);
    }

    [Fact]
    public void ATableFileThatIsDamagedOrMissingIsNamed()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = OpenFilled(kit, 20);
        string[] tables = Tables(Path.Combine(kit.Directory, "db"));
        Flip(tables[0], 100);
        File.Delete(tables[1]);
        Assert.Equal(
            tables[..2].Select(path => $"the database's file {Path.GetFileName(path)}").Order(),
            Scrub(kit, store).Damaged.Select(line => line.Split(':')[0]).Order()
        );
        Assert.EndsWith("(and 1 more)", store.KnownDamage);
        store.Abandon();
    }

    [Fact]
    public void NoByteOfATableFileEscapesTheCheck()
    {
        using var kit = new StoreKit();
        kit.Close(OpenFilled(kit, 300));
        string path = Tables(Path.Combine(kit.Directory, "db"))[0];
        long length = new FileInfo(path).Length;
        Assert.InRange(length, 5 * Block, 1 << 20);

        // The rest is the footer, whose padding nobody reads.
        for (long at = length - 54; at >= 0; at -= at > length - 4000 ? 13 : 499)
        {
            Flip(path, at);
            Assert.Throws<Wire.MalformedDataException>(() => TableCheck.Run(path, usesCache: true));
            Flip(path, at);
        }

        TableCheck.Run(path, usesCache: false);
    }

    [FactWithLoopDevices]
    [Trait("Length", "long")]
    public void RotUnderThePageCacheIsFoundAndMendedFromIt()
    {
        using var kit = new StoreKit();
        using var volume = new SmallFileSystem(kit);
        DiskObjectStore store = OpenFilled(kit, 300);
        byte[] table = File.ReadAllBytes(Tables(volume.Folder)[0]);
        Flip(volume.Image, File.ReadAllBytes(volume.Image).AsSpan().IndexOf(table.AsSpan(0, Block)) + 100);
        Assert.Equal(table, File.ReadAllBytes(Tables(volume.Folder)[0]));

        FileFindings findings = Scrub(kit, store);
        Assert.Contains(".sst: the block at byte 0", Assert.Single(findings.Mended));
        Assert.Empty(findings.Damaged);
        Assert.Equal(table, UncachedFile.ReadAll(Tables(volume.Folder)[0]));
        kit.Close(store);
    }

    [FactWithLoopDevices]
    [Trait("Length", "long")]
    public void AFullFileSystemCostsTheReserveThenCheckpointsWaitAndAMountStillSucceeds()
    {
        using var kit = new StoreKit(StoreKit.Small with { DatabaseReserveBytes = 16 << 20 });
        using var volume = new SmallFileSystem(kit);
        DiskObjectStore store = OpenFilled(kit, 10);
        int objects = 10;
        Task checkpoint;
        do
        {
            volume.Fill();
            Write(kit, store, objects++, 1);
            checkpoint = store.CheckpointAsync();
            kit.Settle();
        } while (checkpoint.IsCompleted && objects < 30);

        Assert.InRange(objects, 12, 29);
        Assert.Null(store.Failure);
        Write(kit, store, objects++, 1);
        Assert.Equal(ContentOf(3), kit.Read(store, C, IdOf(3), 0, Block).Data);

        // RocksDB looks for room by the real clock.
        File.Delete(volume.Filler);
        Assert.True(
            SpinWait.SpinUntil(() => kit.Loop.RunUntil(() => checkpoint.IsCompleted, TimeSpan.FromSeconds(1)), 60_000)
        );
        Assert.Null(store.Failure);
        Assert.InRange(new ReserveFile(volume.Folder, 0).Bytes, 12 << 20, 16 << 20);

        store.Abandon();
        volume.Fill();
        AssertWholeAfterCrash(kit, kit.Open(), objects);
    }

    private static DiskObjectStore OpenFilled(StoreKit kit, int objects)
    {
        DiskObjectStore store = kit.Open();
        Write(kit, store, 0, objects);
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        Assert.Empty(Scrub(kit, store).Damaged);
        return store;
    }

    private static void AssertWholeAfterCrash(StoreKit kit, DiskObjectStore store, int objects)
    {
        store.Abandon();
        store = kit.Open();
        Assert.Equal(0ul, store.JournalDamage.RottenAt);
        for (int i = 0; i < objects; i++)
        {
            Assert.Equal(ContentOf(i), kit.Read(store, C, IdOf(i), 0, Block).Data);
        }

        kit.Close(store);
        kit.AssertNoLeaks();
    }

    private static FileFindings Scrub(StoreKit kit, DiskObjectStore store) =>
        kit.Loop.Run(() => store.ScrubAsync(_ => Task.CompletedTask), TimeSpan.FromMinutes(1))!;

    // The largest first.
    private static string[] Tables(string folder) =>
        [.. Directory.GetFiles(folder, "*.sst").OrderByDescending(path => new FileInfo(path).Length)];

    private static void Flip(string path, long at)
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite)
        {
            Position = at,
        };
        int old = file.ReadByte();
        file.Position = at;
        file.WriteByte((byte)(old ^ 0x10));
    }

    private static ObjectId IdOf(int number) => Placement.ObjectOf($"object{number}");

    private static byte[] ContentOf(int number)
    {
        byte[] content = new byte[200];
        new Random(number).NextBytes(content);
        return content;
    }

    private static void Write(StoreKit kit, DiskObjectStore store, int first, int count)
    {
        var transaction = new Transaction();
        if (first == 0)
        {
            transaction.CreateCollection(C);
        }

        for (int i = first; i < first + count; i++)
        {
            BufferSegment data = kit.Data(ContentOf(i));
            transaction.Write(C, IdOf(i), 0, data);
            data.Buffer!.Release();
        }

        var log = new CommitLog();
        store.Submit(transaction, log, 1);
        transaction.Clear();
        Assert.True(kit.RunUntil(() => log.Committed.Count == 1));
    }

    /// <summary>An ext4 of its own under a kit's database.</summary>
    private sealed class SmallFileSystem : IDisposable
    {
        public SmallFileSystem(StoreKit kit)
        {
            (Folder, Image) = (Path.Combine(kit.Directory, "db"), Path.Combine(kit.Directory, "image"));
            Run("mkfs.ext4", "-q", "-m0", "-b4096", "-d", Folder, Image, "256M");
            Run("mount", "-o", "loop", Image, Folder);
        }

        public string Folder { get; }

        public string Image { get; }

        public string Filler => Path.Combine(Folder, "filler");

        public void Fill()
        {
            Run("sync", "-f", Folder);
            using Microsoft.Win32.SafeHandles.SafeFileHandle file = File.OpenHandle(
                Filler,
                FileMode.OpenOrCreate,
                FileAccess.Write
            );
            for (int bytes = 4 << 20; bytes >= Block; bytes /= 4)
            {
                byte[] piece = new byte[bytes];
                Assert.Throws<IOException>(void () =>
                {
                    while (true)
                    {
                        RandomAccess.Write(file, piece, RandomAccess.GetLength(file));
                    }
                });
                RandomAccess.FlushToDisk(file);
            }
        }

        public void Dispose() => Run("umount", "--lazy", Folder);

        private static void Run(string program, params string[] arguments)
        {
            using Process process = Process.Start(program, arguments);
            process.WaitForExit();
            Assert.Equal(0, process.ExitCode);
        }
    }
}
