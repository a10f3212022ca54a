using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;
using Microsoft.Win32.SafeHandles;
using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>What a filled store holds. It is saved in the store's directory, for the steps that follow.</summary>
/// <param name="Objects">Live objects, numbered from 0.</param>
/// <param name="ObjectBytes">The length of each.</param>
/// <param name="Snapshots">Snapshots taken so far.</param>
/// <param name="Clones">Clones that these snapshots have caused.</param>
internal sealed partial record LargeStore(long Objects, int ObjectBytes, int Snapshots = 0, long Clones = 0)
{
    /// <summary>Placement groups, about as many as one OSD has.</summary>
    public const int Groups = 128;

    private const string FileName = "contents.json";

    public static LargeStore Load(string folder)
    {
        string path = Path.Combine(folder, FileName);
        return File.Exists(path)
            ? JsonSerializer.Deserialize<LargeStore>(File.ReadAllText(path))!
            : throw new FormatException($"{folder} holds no filled store; run the step 'fill' on a new folder first");
    }

    public void Save(string folder) =>
        File.WriteAllText(Path.Combine(folder, FileName), JsonSerializer.Serialize(this));

    /// <summary>The object of a number. Its name is as long as that of a volume's data object.</summary>
    public static ObjectId IdOf(long number)
    {
        ulong mixed = (ulong)(number + 1) * 0x9E3779B97F4A7C15;
        mixed = (mixed ^ (mixed >> 31)) * 0xBF58476D1CE4E5B9;
        return new ObjectId(
            string.Create(CultureInfo.InvariantCulture, $"data.5f3a9c0e71b2.{number:x16}"),
            (uint)(mixed >> 32)
        );
    }

    public static CollectionId CollectionOf(uint hash) => new(new PgId(1, hash % Groups));

    public static async Task<DiskObjectStore> OpenAsync(ReactorLoop loop, LargeSettings settings, bool isFilling)
    {
        var options = new DiskStoreOptions { MemoryTargetBytes = settings.MemoryBytes };
        DiskObjectStore store = await DiskObjectStore.OpenAsync(
            loop,
            new MadeUpDevice(loop, settings.Folder, isFilling),
            Path.Combine(settings.Folder, DiskObjectStore.DatabaseName),
            isFilling ? options with { DirectWriteBytes = StoreLimits.BlockSize } : options
        );
        store.MayWriteOnce = !settings.WritesTwice;
        store.Failed += error => throw new IOException("the store failed", error);
        return store;
    }

    /// <summary>Prints what is stored, and what its database takes.</summary>
    public void Print(string folder)
    {
        double tebibytes = (double)Objects * ObjectBytes / (1L << 40);
        double database = DatabaseFiles(folder).Sum(static file => file.Length) / (double)(1 << 20);
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"  stored: {Objects} objects of {ObjectBytes >> 10} KiB ({tebibytes * 1024:F1} GiB), {Snapshots} "
                    + $"snapshots with {Clones} clones; database {database:F0} MiB, which is "
                    + $"{database / tebibytes:F0} MiB per TiB and {database * 1e6 / Objects:F0} MiB per million objects"
            )
        );
    }

    /// <summary>Takes the database's files out of the kernel's page cache, or reads them into it.</summary>
    public static void PreparePageCache(LargeSettings settings)
    {
        const int DoNotNeed = 4; // POSIX_FADV_DONTNEED
        foreach (FileInfo file in DatabaseFiles(settings.Folder))
        {
            using SafeFileHandle? handle = TryOpen(file);
            if (handle is null)
            {
                continue;
            }

            if (!settings.IsCold)
            {
                using var stream = new FileStream(handle, FileAccess.Read);
                stream.CopyTo(Stream.Null, 1 << 20);
            }
            else if (Advise(handle, 0, 0, DoNotNeed) is not 0 and int error)
            {
                throw new IOException($"cannot drop {file.FullName} from the page cache: error {error}");
            }
        }
    }

    private static SafeFileHandle? TryOpen(FileInfo file)
    {
        try
        {
            return File.OpenHandle(file.FullName);
        }
        catch (FileNotFoundException)
        {
            return null; // a compaction has replaced it
        }
    }

    private static FileInfo[] DatabaseFiles(string folder) =>
        new DirectoryInfo(Path.Combine(folder, DiskObjectStore.DatabaseName)).GetFiles("*.sst");

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int Advise(SafeFileHandle file, long offset, long length, int advice);
}
