using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore.Compression;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads of blocks whose places are known: memory for what is there, the disk for the rest, each block against
/// its checksum. Loop only.</summary>
internal sealed class BlockReader
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int LargestCachedRead = 32; // blocks: long reads are for the disk, and would wash the cache out
    private readonly IEventLoop _loop;
    private readonly IBlockDevice _device;
    private readonly Superblock _super;
    private readonly BufferPool _buffers;
    private readonly DataCache _cache;
    private readonly ReadCache? _readCache;
    private readonly UnitsInFlight _inFlight;
    private readonly Packer _packer;
    private readonly BlobUnpacker _unpacker;
    private readonly ReadPeriods _reads;
    private readonly StoreHealth _health;
    private readonly ReadFaults _faults;
    private readonly bool _isInline;
    private readonly Action _periodOver;
    private readonly Stack<Operation> _pool = new();

    /// <summary>No read under way.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="device">Where from.</param>
    /// <param name="super">Says where a unit is.</param>
    /// <param name="buffers">Memory for what is read.</param>
    /// <param name="cache">Blocks read before.</param>
    /// <param name="readCache">Hot blocks on a faster device; null for none.</param>
    /// <param name="inFlight">Blocks that are still on their way to the disk.</param>
    /// <param name="packer">Decompresses what is little.</param>
    /// <param name="unpacker">For blocks that are partly in memory.</param>
    /// <param name="reads">Counts the reads under way.</param>
    /// <param name="health">Tells whether the cache is still there.</param>
    /// <param name="faults">Told of each read that fails.</param>
    /// <param name="isInline">Decompress everything on the loop; for tests.</param>
    /// <param name="periodOver">Called when all reads that began before a moment have ended.</param>
    public BlockReader(
        IEventLoop loop,
        IBlockDevice device,
        Superblock super,
        BufferPool buffers,
        DataCache cache,
        ReadCache? readCache,
        UnitsInFlight inFlight,
        Packer packer,
        BlobUnpacker unpacker,
        ReadPeriods reads,
        StoreHealth health,
        ReadFaults faults,
        bool isInline,
        Action periodOver
    )
    {
        (_loop, _device, _super, _buffers, _cache) = (loop, device, super, buffers, cache);
        (_packer, _unpacker, _reads, _health, _faults) = (packer, unpacker, reads, health, faults);
        (_readCache, _inFlight, _isInline, _periodOver) = (readCache, inFlight, isInline, periodOver);
    }

    /// <summary>Begins a read; the caller adds each block of it and lets it go.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="size">Its length in bytes.</param>
    /// <param name="offset">First byte of the object.</param>
    /// <param name="length">Bytes, all within the object.</param>
    /// <param name="completion">Gets them.</param>
    /// <param name="token">Handed back to it.</param>
    /// <returns>The read.</returns>
    public Operation Begin(
        CollectionId collection,
        ObjectId id,
        long size,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    )
    {
        Operation operation = _pool.TryPop(out Operation? pooled) ? pooled : new Operation(this);
        int within = (int)(offset % BlockSize);
        int blocks = (within + length + BlockSize - 1) / BlockSize;
        operation.Begin(_buffers.Rent(blocks * BlockSize), within, length, completion, token, _reads.Begin());
        operation.Place = (collection, id, offset);
        operation.MayCache = blocks <= LargestCachedRead && _cache.Budget > 0 && !completion.WantsDisk;
        operation.ReadCache = completion.WantsDisk ? null : _readCache;
        operation.LeavesHeat =
            operation.ReadCache is { } readCache
            && completion.LeavesHeat
            && !readCache.Scans.IsScan(id, offset, length, size);
        return operation;
    }

    private void End(Operation operation, long period)
    {
        _pool.Push(operation);
        if (_reads.End(period))
        {
            _periodOver();
        }
    }

    /// <summary>One read under way. Pooled; one disk operation per run of units that lie one after the other.</summary>
    public sealed class Operation(BlockReader reader) : BlockCompletion, IPackWork
    {
        private const int MostBlobsOnLoop = 2; // to decompress: more would keep others waiting
        private static readonly Action<object?> s_unpacked = static state => ((Operation)state!).Finish();
        private readonly List<(int Block, Chunk Chunk, int Index, long Unit, uint Checksum)> _expected = [];
        private readonly DiskPatches _patches = new(
            reader._device,
            reader._super,
            reader._buffers,
            reader._unpacker,
            reader._inFlight
        );
        private readonly List<(int Block, long Unit, int Count)> _reads = [];
        private readonly List<uint> _checksums = []; // of the blocks of those reads, if there is a read cache
        private readonly List<BlobRead> _blobs = [];
        private PageBuffer? _buffer;
        private IReadCompletion? _completion;
        private ulong _token;
        private int _within;
        private int _length;
        private int _pending;
        private long _wanted;
        private long _got;
        private int _error;
        private long _period;
        private bool _matches;
        private int _badBlock; // the first one with a wrong checksum of its own; -1 if there is none

        public void Begin(
            PageBuffer buffer,
            int within,
            int length,
            IReadCompletion completion,
            ulong token,
            long period
        )
        {
            _buffer = buffer;
            _within = within;
            _length = length;
            _completion = completion;
            _token = token;
            _period = period;
            _wanted = _got = 0;
            (_error, _badBlock) = (0, -1);
            _pending = 1; // keeps early completions from ending it before all has started; Go takes it back
        }

        public void AddHole(int block) => Block(block).Clear();

        /// <summary>Where the read begins.</summary>
        public (CollectionId Collection, ObjectId Object, long Offset) Place { get; set; }

        /// <summary>Whether blocks read go to the cache.</summary>
        public bool MayCache { get; set; }

        /// <summary>Is asked in place of the disk; null for none.</summary>
        public ReadCache? ReadCache { get; set; }

        /// <summary>Whether the read counts towards admitting its blocks to that cache.</summary>
        public bool LeavesHeat { get; set; }

        private Span<byte> Block(int block) => _buffer!.Span.Slice(block * BlockSize, BlockSize);

        /// <summary>Adds a block that lies in a unit of its own.</summary>
        public void AddUnit(int block, Chunk chunk, int index)
        {
            long unit = chunk.Units[index];
            Span<byte> target = Block(block);
            if (
                reader._inFlight.TryCopy(unit, target)
                || (MayCache && reader._cache.TryCopy(unit, chunk.Checksums[index], target))
            )
            {
                _buffer!.Checksums.Keep(block, chunk.Checksums[index]);
                return;
            }

            _expected.Add((block, chunk, index, unit, chunk.Checksums[index]));
            if (ReadCache is not null)
            {
                _checksums.Add(chunk.Checksums[index]);
            }

            if (_reads.Count > 0)
            {
                (int first, long start, int count) = _reads[^1];
                if (first + count == block && start + count == unit)
                {
                    _reads[^1] = (first, start, count + 1);
                    return;
                }
            }

            _reads.Add((block, unit, 1));
        }

        /// <summary>Adds a block that lies compressed; blocks of one blob that follow each other are read
        /// once.</summary>
        public void AddBlob(int block, Chunk chunk, int index)
        {
            ChunkBlob slot = chunk.Blobs![chunk.FindBlob(index)];
            int source = index - slot.First;
            Span<BlobRead> blobs = CollectionsMarshal.AsSpan(_blobs);
            if (blobs.Length > 0)
            {
                ref BlobRead last = ref blobs[^1];
                if (
                    last.Blob.Unit == slot.Blob.Unit
                    && last.Block + last.Count == block
                    && last.Source + last.Count == source
                )
                {
                    last.Count++;
                    return;
                }
            }

            _blobs.Add(
                new BlobRead
                {
                    Block = block,
                    Source = source,
                    Count = 1,
                    Blob = slot.Blob,
                    Chunk = chunk,
                    Page = reader._buffers.Rent(slot.Blob.Units * BlockSize),
                }
            );
        }

        public void AddPieces(int block, OverlayBlock overlay)
        {
            _pending += _patches.Fill(overlay, _buffer!.Span, block * BlockSize, this, out int bytes);
            _wanted += bytes;
        }

        public void Go()
        {
            ReadOnlySpan<uint> checksums = CollectionsMarshal.AsSpan(_checksums);
            foreach ((int block, long unit, int count) in _reads)
            {
                Start(unit, _buffer!.Slice(block * BlockSize, count * BlockSize), checksums);
                checksums = checksums[Math.Min(count, checksums.Length)..];
            }

            _reads.Clear();
            _checksums.Clear();
            foreach (ref BlobRead read in CollectionsMarshal.AsSpan(_blobs))
            {
                read.WasCached =
                    reader._inFlight.TryCopy(read.Blob.Unit, read.Page.Span[..(read.Blob.Units * BlockSize)])
                    || (MayCache && reader._cache.TryCopy(read.Blob, read.Page.Span));
                if (!read.WasCached)
                {
                    Start(read.Blob.Unit, read.Page.Slice(0, read.Blob.Units * BlockSize), read.Blob.Checksums);
                }
            }

            if (--_pending == 0)
            {
                End();
            }
        }

        public override void OnDone(int result)
        {
            if (result < 0)
            {
                _error = -result;
            }
            else
            {
                _got += result;
            }

            if (--_pending == 0)
            {
                End();
            }
        }

        private void Start(long unit, BufferSegment destination, ReadOnlySpan<uint> checksums)
        {
            long offset = reader._super.UnitOffset(unit);
            _wanted += destination.Length;
            if (ReadCache is null)
            {
                _pending++;
                reader._device.Read(offset, destination, this);
            }
            else
            {
                _pending += ReadCache.Read(offset, destination, checksums, LeavesHeat, this);
            }
        }

        private void End()
        {
            _matches = _patches.Apply(_buffer!.Span, null) & Verify();
            if (_blobs.Count <= MostBlobsOnLoop)
            {
                Run(reader._packer);
                Finish();
            }
            else if (reader._isInline)
            {
                Run(reader._packer);
                reader._loop.Post(s_unpacked, this);
            }
            else
            {
                PackThreads.Shared.Add(this, 1);
                return; // the thread posts it back
            }
        }

        void IPackWork.Run(Packer packer)
        {
            Run(packer);
            reader._loop.Post(s_unpacked, this);
        }

        // Perhaps on another thread: touches nothing of the reader.
        private void Run(Packer packer)
        {
            foreach (ref BlobRead read in CollectionsMarshal.AsSpan(_blobs))
            {
                Span<byte> target = _buffer!.Span.Slice(read.Block * BlockSize, read.Count * BlockSize);
                ReadOnlySpan<byte> stored = read.Page.Span[..(read.Blob.Units * BlockSize)];
                _matches =
                    _matches
                    && (read.WasCached || read.Blob.HasChecksums(stored))
                    && packer.UnpackPart(
                        read.Blob.Algorithm,
                        stored[..read.Blob.Length],
                        read.Blob.Blocks * BlockSize,
                        read.Source * BlockSize,
                        target
                    );
            }
        }

        private void Finish()
        {
            foreach (ref readonly BlobRead read in CollectionsMarshal.AsSpan(_blobs))
            {
                // As in Verify: only what is still there.
                if (
                    _matches
                    && MayCache
                    && !read.WasCached
                    && !reader._health.IsClosed
                    && read.Chunk.Owner is not null
                    && read.Chunk.RefersTo(read.Blob)
                )
                {
                    reader._cache.Add(read.Blob, read.Page.Span[..(read.Blob.Units * BlockSize)]);
                }

                read.Page.Release();
            }

            ReadStatus status =
                _error != 0 || _got != _wanted ? ReadStatus.IoError
                : _matches ? ReadStatus.Ok
                : ReadStatus.ChecksumMismatch;
            if (status != ReadStatus.Ok)
            {
                (long from, long bytes) =
                    status == ReadStatus.ChecksumMismatch && _badBlock >= 0
                        ? (Place.Offset - _within + ((long)_badBlock * BlockSize), BlockSize)
                        : (Place.Offset, _length);
                reader._faults.OnFailed(Place.Collection, Place.Object, from, bytes, status);
            }

            _expected.Clear();
            _blobs.Clear();
            PageBuffer buffer = _buffer!;
            IReadCompletion completion = _completion!;
            (ulong token, int within, int length_) = (_token, _within, _length);
            _buffer = null;
            _completion = null;
            reader.End(this, _period);
            if (status == ReadStatus.Ok)
            {
                completion.OnRead(token, status, new BufferSegment(buffer, within, length_));
            }
            else
            {
                buffer.Release();
                completion.OnRead(token, status, default);
            }
        }

        private bool Verify()
        {
            ReadOnlySpan<byte> bytes = _buffer!.Span;
            foreach ((int block, Chunk chunk, int index, long unit, uint checksum) in _expected)
            {
                ReadOnlySpan<byte> content = bytes.Slice(block * BlockSize, BlockSize);
                if (Crc32C.Compute(content) != checksum)
                {
                    _badBlock = block;
                    return false;
                }

                _buffer.Checksums.Keep(block, checksum);

                // Only what is still there: the unit may belong to nobody or somebody else by now.
                if (
                    MayCache
                    && chunk.Owner is not null
                    && chunk.Units[index] == unit
                    && chunk.Checksums[index] == checksum
                )
                {
                    reader._cache.Add(unit, checksum, content);
                }
            }

            return true;
        }

        private struct BlobRead
        {
            public int Block;
            public int Source; // block of the blob
            public int Count;
            public Blob Blob;
            public Chunk Chunk;
            public PageBuffer Page;
            public bool WasCached;
        }
    }
}
