using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class SeparateJournalTests
{
    private static readonly CollectionId C = new(new PgId(1, 0));
    private static readonly ObjectId O = new("object", 42);
    private static readonly DiskStoreOptions s_separate = StoreKit.Small with { SeparateJournal = true };

    [Fact]
    public void SmallWritesCommitWithoutWaitingForTheSlowDiskAndSurviveACrash()
    {
        using var kit = new StoreKit(s_separate) { AccessTime = TimeSpan.FromMilliseconds(8) };
        DiskObjectStore store = kit.Open();
        Assert.True(store.HasSeparateJournal);
        TimeSpan before = kit.Loop.Now;
        byte[] content = Write(kit, store, 4096);
        Assert.InRange(kit.Loop.Now - before, TimeSpan.Zero, TimeSpan.FromMilliseconds(1));
        store.Abandon();

        store = kit.Open();
        Assert.Equal(content, kit.Read(store, C, O, 0, 4096).Data);
        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Fact]
    public void LargeWriteIsDurableOnTheSlowDiskBeforeTheJournalTellsOfIt()
    {
        using var kit = new StoreKit(s_separate) { AccessTime = TimeSpan.FromMilliseconds(8) };
        DiskObjectStore store = kit.Open(record: true);
        kit.Device!.Log.Clear();
        Write(kit, store, 64 << 10);
        Assert.Equal(
            [(true, true, 0), (false, true, 1)],
            kit.Device.Log.Select(write => (write.Image == kit.Image, write.Durable, write.Issued))
        );
        kit.Close(store);
    }

    [Theory]
    [InlineData("blank", "holds no journal")]
    [InlineData("foreign", "holds the journal of store 11111111-")]
    [InlineData("earlier", "an earlier store with the same id")]
    public void WrongJournalDeviceIsRefusedByNameAndNothingChanges(string kind, string expected)
    {
        using var kit = new StoreKit(s_separate);
        JournalLabel own = JournalLabel.Find(kit.JournalImage)!;
        var other = new Guid("11111111-2222-3333-4444-555555555555");
        Array.Clear(kit.JournalImage);
        if (kind != "blank")
        {
            (kind == "foreign" ? own with { Store = other } : own with { Journal = other }).Write(kit.JournalImage);
        }

        AssertRefused(kit, expected);
    }

    [Theory]
    [InlineData(true, false, false, 1, "the journal device is stale")]
    [InlineData(true, false, true, 1, "the journal device is stale")]
    [InlineData(false, true, false, 1, "the data device is stale")]
    [InlineData(false, false, true, 1, "the database is stale")]
    [InlineData(false, false, true, 2, "the database is stale")]
    public void OlderCopyOfOnePartIsRefusedByName(bool journal, bool data, bool database, int starts, string expected)
    {
        using var kit = new StoreKit(s_separate);
        kit.Close(kit.Open());
        byte[] oldJournal = kit.JournalImage.ToArray();
        byte[] oldData = kit.Image.ToArray();
        CrashTests.CopyFolder(Path.Combine(kit.Directory, "db"), Path.Combine(kit.Directory, "old"));
        for (int i = 0; i < starts; i++)
        {
            DiskObjectStore store = kit.Open();
            Write(kit, store, 4096);
            store.Abandon();
        }

        (journal ? oldJournal : []).CopyTo(kit.JournalImage, 0);
        (data ? oldData : []).CopyTo(kit.Image, 0);
        if (database)
        {
            RestoreDatabase(kit);
        }

        AssertRefused(kit, expected);
    }

    [Fact]
    public void CrashAfterAnyStepOfAMountLeavesAStoreThatMounts()
    {
        using var kit = new StoreKit(s_separate);
        DiskObjectStore store = kit.Open();
        byte[] content = Write(kit, store, 4096);
        store.Abandon();
        byte[] journal = kit.JournalImage.ToArray();
        byte[] data = kit.Image.ToArray();
        CrashTests.CopyFolder(Path.Combine(kit.Directory, "db"), Path.Combine(kit.Directory, "old"));
        kit.Open(record: true).Abandon();
        List<DeviceOperation> log = kit.Device!.Log;
        var random = new Random(1);
        for (int point = 0; point <= log.Count; point++)
        {
            journal.CopyTo(kit.JournalImage, 0);
            data.CopyTo(kit.Image, 0);
            DeviceOperation.Crash(kit.JournalImage, log, point, random);
            DeviceOperation.Crash(kit.Image, log, point, random);
            RestoreDatabase(kit);
            store = kit.Open();
            Assert.Equal(content, kit.Read(store, C, O, 0, 4096).Data);
            kit.Close(store);
        }
    }

    [Fact]
    public void StoreOnFilesIsMadeGrownAndTakenBackWithItsJournal()
    {
        using var kit = new StoreKit();
        string folder = Path.Combine(kit.Directory, "files");
        string block = Path.Combine(folder, DiskObjectStore.BlockFileName);
        string journal = Path.Combine(folder, DiskObjectStore.JournalFileName);
        var id = Guid.NewGuid();
        DiskObjectStore.Format(folder, 8 << 20, id, s_separate);
        Assert.Equal((7L << 20, 15L << 20), DiskObjectStore.Grow(folder, 16 << 20));
        Superblock super = Superblock.ReadEither(File.ReadAllBytes(block), 16 << 20);
        Assert.Equal(new JournalLabel(id, super.JournalId!.Value), JournalLabel.Find(File.ReadAllBytes(journal)));

        string second = Path.Combine(kit.Directory, "second");
        Directory.CreateDirectory(second);
        File.CreateSymbolicLink(Path.Combine(second, DiskObjectStore.JournalFileName), journal);
        DiskNotEmptyException taken = Assert.Throws<DiskNotEmptyException>(() =>
            DiskObjectStore.Format(second, 8 << 20, Guid.NewGuid(), s_separate)
        );
        Assert.Contains("holds an OSD's journal", taken.Message, StringComparison.Ordinal);
        Assert.Single(Directory.GetFileSystemEntries(second));

        DiskObjectStore.Unformat(folder);
        Assert.Empty(Directory.GetFileSystemEntries(folder));
    }

    [Fact]
    public void MovedJournalKeepsItsWritesAndTheMoveCanBeRepeated()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open();
        byte[] content = Write(kit, store, 4096);
        store.Abandon();
        string block = Path.Combine(kit.Directory, DiskObjectStore.BlockFileName);
        string journal = Path.Combine(kit.Directory, DiskObjectStore.JournalFileName);
        for (int attempt = 0; attempt < 2; attempt++)
        {
            File.WriteAllBytes(block, kit.Image); // as if the attempt before had crashed short of the superblock
            DiskObjectStore.MoveJournal(kit.Directory);
        }

        DiskObjectStore.MoveJournal(kit.Directory);
        byte[] data = File.ReadAllBytes(block);
        data.AsSpan(1 << 20, 1 << 20).Clear();
        DiskStoreOptions options = kit.Options with
        {
            OpenJournal = () => new RecordingBlockDevice(kit.Loop, File.ReadAllBytes(journal)),
        };
        var device = new RecordingBlockDevice(kit.Loop, data);
        store = kit.Loop.Run(
            () => DiskObjectStore.OpenAsync(kit.Loop, device, Path.Combine(kit.Directory, "db"), options),
            TimeSpan.FromMinutes(1)
        );
        Assert.Equal(content, kit.Read(store, C, O, 0, 4096).Data);
        kit.Close(store);
    }

    [Fact]
    public void MissingJournalDeviceIsNamed()
    {
        using var kit = new StoreKit(s_separate);
        string missing = Path.Combine(kit.Directory, "journal");
        DiskStoreOptions options = kit.Options with { OpenJournal = () => BlockDevices.Open(kit.Loop, missing) };
        var device = new RecordingBlockDevice(kit.Loop, kit.Image);
        IOException error = Assert.Throws<IOException>(() =>
            kit.Loop.Run(
                () => DiskObjectStore.OpenAsync(kit.Loop, device, Path.Combine(kit.Directory, "db"), options),
                TimeSpan.FromMinutes(1)
            )
        );
        Assert.Contains("has its journal on another device", error.Message, StringComparison.Ordinal);
        Assert.Contains(missing, error.Message, StringComparison.Ordinal);
    }

    private static void AssertRefused(StoreKit kit, string expected)
    {
        MalformedDataException error = Assert.Throws<MalformedDataException>(() => kit.Open(record: true));
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(kit.Device!.Log, static operation => operation.Data is not null);
        kit.AssertNoLeaks();
    }

    private static void RestoreDatabase(StoreKit kit)
    {
        Directory.Delete(Path.Combine(kit.Directory, "db"), recursive: true);
        CrashTests.CopyFolder(Path.Combine(kit.Directory, "old"), Path.Combine(kit.Directory, "db"));
    }

    private static byte[] Write(StoreKit kit, DiskObjectStore store, int length)
    {
        byte[] content = new byte[length];
        new Random(length).NextBytes(content);
        var transaction = new Transaction();
        if (!store.ListCollections().Contains(C))
        {
            transaction.CreateCollection(C);
        }

        BufferSegment data = kit.Data(content);
        transaction.Write(C, O, 0, data);
        data.Buffer!.Release();
        var log = new CommitLog();
        store.Submit(transaction, log, 1);
        transaction.Clear();
        Assert.True(kit.RunUntil(() => log.Committed.Count == 1));
        return content;
    }
}
