using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Osd;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Osd;

namespace Storage.ObjectStore.Tests;

/// <summary>Production stores of real size for an <see cref="OsdCluster"/>, each on a hard disk with a journal on
/// flash. Time is virtual. The devices keep no data, so every block that is written has to be <see cref="Block"/>.
/// </summary>
internal sealed class HardDiskStores : IDisposable
{
    public const double DiskBytesPerSecond = 200e6;

    public static readonly TimeSpan Seek = TimeSpan.FromMilliseconds(8);

    private const long DiskBytes = 64L << 30;
    private const long JournalBytes = 256 << 20;

    private readonly string _folder = Directory.CreateTempSubdirectory("stores-").FullName;

    public static byte[] Block { get; } = [.. Enumerable.Range(0, StoreLimits.BlockSize).Select(i => (byte)(i % 251))];

    public List<DiskObjectStore> All { get; } = [];

    public DiskObjectStore Create(VirtualLoop loop, int osd)
    {
        (Guid id, Guid journalId) = (Guid.NewGuid(), Guid.NewGuid());
        var disk = new TimedDevice(loop, DiskBytes, Seek, DiskBytesPerSecond) { Content = Block };
        var flash = new TimedDevice(loop, Superblock.HeadBytes + JournalBytes, TimeSpan.FromMicroseconds(50), 2e9);
        Superblock.Plan(id, DiskBytes, JournalBytes, journalId).Write(disk.Head.AsSpan(0, StoreLimits.BlockSize));
        new JournalLabel(id, journalId).Write(flash.Head);
        var options = new DiskStoreOptions
        {
            InlineCheckpoints = true,
            DatabaseCompaction = false,
            OpenJournal = () => flash,
        };
        string database = Path.Combine(_folder, $"{osd}");
        StoreFolder.WriteFirstState(database, id, options);
        DiskObjectStore store = loop.Run(
            () => DiskObjectStore.OpenAsync(loop, disk, database, options),
            TimeSpan.FromMinutes(1)
        );
        OsdDaemon.Format(store, MapAuthority.Fsid, new OsdId(osd), new Guid(osd + 1, 0, 0, new byte[8]));
        All.Add(store);
        return store;
    }

    public void Dispose()
    {
        All.ForEach(store => store.Abandon());
        Directory.Delete(_folder, recursive: true);
    }

    /// <summary>Serves one request at a time. Each costs a seek, unless it begins where the last one ended.</summary>
    private sealed class TimedDevice(IEventLoop loop, long length, TimeSpan seek, double bytesPerSecond) : IBlockDevice
    {
        private TimeSpan _busyUntil;
        private long _position;

        public byte[] Head { get; } = new byte[Superblock.HeadBytes];

        /// <summary>What each block behind the head reads as.</summary>
        public byte[] Content { get; init; } = new byte[StoreLimits.BlockSize];

        public long Length => length;

        public void Read(long offset, BufferSegment destination, BlockCompletion completion)
        {
            for (int at = 0; at < destination.Length; at += Content.Length)
            {
                (offset + at < Head.Length ? Head.AsSpan((int)offset + at, Content.Length) : Content).CopyTo(
                    destination.Span[at..]
                );
            }

            Serve(offset, destination.Length, completion);
        }

        public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
        {
            if (offset < Head.Length)
            {
                source.Span.CopyTo(Head.AsSpan((int)offset));
            }

            Serve(offset, source.Length, completion);
        }

        public void Flush(BlockCompletion completion) => Serve(-1, 0, completion);

        public void Discard(long offset, long discarded, BlockCompletion completion) => Serve(offset, 0, completion);

        public void Dispose() { }

        private void Serve(long offset, int bytes, BlockCompletion completion)
        {
            bool follows = offset == _position && _busyUntil > loop.Now;
            _busyUntil =
                (_busyUntil > loop.Now ? _busyUntil : loop.Now)
                + (follows ? TimeSpan.Zero : seek)
                + TimeSpan.FromSeconds(bytes / bytesPerSecond);
            _position = offset + bytes;
            loop.Schedule(_busyUntil - loop.Now, _ => completion.OnDone(bytes), null);
        }
    }
}
