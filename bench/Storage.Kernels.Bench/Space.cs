using BenchmarkDotNet.Attributes;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor.Virtual;

namespace Storage.Kernels.Bench;

/// <summary>Finding space on a disk of 64 GiB under small overwrites that all go to new places.</summary>
[MemoryDiagnoser]
public class Space : IDisposable
{
    private const long Units = 1 << 24;
    private readonly Random _random = new(1);
    private DirectoryInfo _folder = null!;
    private MetadataDatabase _database = null!;
    private SpaceMap _map = null!;
    private long[] _places = [];

    /// <summary>How full the disk is, in percent.</summary>
    [Params(10, 85)]
    public int Full { get; set; }

    /// <summary>Fills the disk, and overwrites every block three times.</summary>
    [GlobalSetup]
    public void Setup()
    {
        _folder = Directory.CreateTempSubdirectory("space-");
        _database = new MetadataDatabase(_folder.FullName, create: true, 1 << 20);
        var options = new DiskStoreOptions { InlineCheckpoints = true };
        var threads = new FetchThreads(new VirtualLoop(), inline: true);
        var records = new RecordCache(new SlabSupply(SlabSupply.UsualBytes, inline: true)); // it keeps nothing
        var parts = new SpaceParts(threads, _database, records, Units, options, () => 0, new StoreHealth(_ => { }));
        _map = parts.Map;
        _map.AddUnusable();
        _places = new long[Units * Full / 100];
        for (int i = 0; i < _places.Length; i++)
        {
            _map.Allocate(1, out _places[i]);
        }

        for (int i = 0; i < 3 * _places.Length; i += 64)
        {
            Overwrite64();
        }
    }

    /// <summary>Removes the database.</summary>
    [GlobalCleanup]
    public void Dispose()
    {
        _database.Dispose();
        _folder.Delete(recursive: true);
        GC.SuppressFinalize(this);
    }

    /// <summary>Takes places for 64 blocks, as one write-back does, and frees those that the blocks had.</summary>
    [Benchmark]
    public void Overwrite64()
    {
        for (uint left = 64; left > 0; )
        {
            uint got = _map.AllocateRoomy(left, out long start);
            for (uint i = 0; i < got; i++, left--)
            {
                ref long place = ref _places[_random.Next(_places.Length)];
                _map.Free(place);
                place = start + i;
            }
        }
    }
}
