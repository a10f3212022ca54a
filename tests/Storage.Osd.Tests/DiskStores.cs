using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Osd;

namespace Storage.Osd.Tests;

/// <summary>Production stores with read caches, in a temporary folder, for the OSDs of an
/// <see cref="OsdCluster"/>.</summary>
internal sealed class DiskStores(int count) : IDisposable
{
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(60);
    private static readonly DiskStoreOptions s_options = new()
    {
        JournalBytes = 2 << 20,
        CheckpointInterval = TimeSpan.Zero,
        InlineCheckpoints = true,
        InlineCompression = true,
    };
    private readonly string _folder = Directory.CreateTempSubdirectory("stores-").FullName;
    private readonly BlockFile[] _files = new BlockFile[count];

    public string FolderOf(int osd) => Path.Combine(_folder, $"{osd}");

    public DiskObjectStore[] All { get; } = new DiskObjectStore[count];

    /// <summary>The OSD whose disk answers each read with an error; -1 for none.</summary>
    public int Unreadable { get; set; } = -1;

    public void Dispose()
    {
        Array.ForEach(All, store => store?.Abandon());
        Directory.Delete(_folder, recursive: true);
    }

    public DiskObjectStore Create(VirtualLoop loop, int osd)
    {
        DiskObjectStore.Format(Path.Combine(_folder, $"{osd}"), 64 << 20, Guid.NewGuid(), s_options);
        DiskObjectStore store = Open(loop, osd);
        OsdDaemon.Format(store, MapAuthority.Fsid, new OsdId(osd), new Guid(osd + 1, 0, 0, new byte[8]));
        return store;
    }

    /// <summary>Flips a bit on an OSD's disk, in the middle of some bytes.</summary>
    public void Spoil(int osd, ReadOnlySpan<byte> bytes)
    {
        BlockFile file = _files[osd];
        PageBuffer image = BufferPool.Shared.Rent(8 << 20);
        BufferSegment all = image.Slice(0, 8 << 20);
        file.Read(0, all);
        all.Span[all.Span.LastIndexOf(bytes) + (bytes.Length / 2)] ^= 1;
        file.Write(0, all, durable: false);
        image.Release();
    }

    public DiskObjectStore Open(VirtualLoop loop, int osd)
    {
        string folder = Path.Combine(_folder, $"{osd}");
        BlockFile cache = BlockFile.Open(Path.Combine(folder, "cache"), create: true);
        cache.Allocate(4 << 20);
        _files[osd] = BlockFile.Open(Path.Combine(folder, DiskObjectStore.BlockFileName));
        var device = new InlineDevice(loop, _files[osd]) { FailsReads = () => Unreadable == osd };
        return All[osd] = loop.Run(
            () =>
                DiskObjectStore.OpenAsync(
                    loop,
                    device,
                    Path.Combine(folder, DiskObjectStore.DatabaseName),
                    s_options with
                    {
                        OpenReadCache = () => new InlineDevice(loop, cache),
                    }
                ),
            s_limit
        );
    }

    /// <summary>A file that is read and written on the loop, so that virtual time does not run ahead of it.</summary>
    private sealed class InlineDevice(IEventLoop loop, BlockFile file) : IBlockDevice
    {
        private const int IoError = -5;

        public long Length => file.Length;

        public Func<bool> FailsReads { get; init; } = () => false;

        public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
            Complete(completion, FailsReads() ? IoError : file.Read(offset, destination));

        public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion) =>
            Complete(completion, file.Write(offset, source, durable: false));

        public void Flush(BlockCompletion completion) => Complete(completion, 0);

        public void Discard(long offset, long length, BlockCompletion completion) => Complete(completion, 0);

        public void Dispose() => file.Dispose();

        private void Complete(BlockCompletion completion, int result) =>
            loop.Post(_ => completion.OnDone(result), null);
    }
}
