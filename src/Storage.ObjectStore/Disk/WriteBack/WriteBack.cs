using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Coding;
using Storage.Invariants;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Committed small writes leave memory for the disk, many blocks at a time. A block whose whole new content is in the
/// journal goes back to the unit it came from: until the next checkpoint counts, whoever mounts replays that content
/// and never looks at the unit, torn or not. Such blocks go in the order of their places, so that the arm of a hard
/// disk sweeps once. Every other block goes to newly allocated space. Loop only.
/// </summary>
internal sealed class WriteBack
{
    /// <summary>Blocks to a write, at most.</summary>
    public const int MostBlocks = 64;

    // A blob that has to be decompressed for a block takes about as long as so many others.
    private const int BlobWork = 8;
    private const int Depth = 2;
    private const int SortedAtOnce = 512; // blocks; a fraction of a millisecond
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly IEventLoop _loop;
    private readonly IBlockDevice _device;
    private readonly Superblock _super;
    private readonly BufferPool _pool;
    private readonly SpaceMap _space;
    private readonly ReadPeriods _reads;
    private readonly UnitsInFlight _inFlight;
    private readonly BlobUnpacker _unpacker;
    private readonly StoreHealth _health;
    private readonly WriteBackPace _pace;
    private readonly WriteBackInstaller _install;
    private readonly Func<(long Version, long Blocks)> _overlays;
    private readonly DiskSpeed _speed;
    private readonly Action<Chunk> _scattered;
    private readonly Action _ended;
    private readonly PriorityQueue<(Chunk Chunk, int Block), long> _returning = new(); // by the unit they return to
    private readonly List<(Chunk Chunk, int Block)> _candidates = new(MostBlocks);
    private readonly HashSet<int> _damagedBlocks = [];
    private readonly Stack<WriteBackOperation> _operationPool = new(Depth);
    private List<Chunk> _waiting = []; // for the next write-back, or looked at already by this one
    private List<Chunk> _collecting = [];
    private int _nextChunk;
    private int _nextBlock;
    private long _version;
    private long _period;
    private int _operations;
    private bool _isActive;
    private bool _isRunning;
    private bool _isHeld;

    /// <summary>Nothing to write yet.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="device">Where to.</param>
    /// <param name="super">Says where a unit is.</param>
    /// <param name="pool">Memory for merging.</param>
    /// <param name="space">Gives units to blocks that do not return to theirs.</param>
    /// <param name="reads">Those that began before may still look at a block's old unit.</param>
    /// <param name="inFlight">What is not on the disk yet.</param>
    /// <param name="unpacker">For blocks that are partly compressed.</param>
    /// <param name="health">Learns of writes that fail.</param>
    /// <param name="journal">Tells what comes in meanwhile.</param>
    /// <param name="memory">Tells how much may come in.</param>
    /// <param name="speed">Learns what the disk can do.</param>
    /// <param name="place">Where blocks go.</param>
    /// <param name="install">Takes each block that was written.</param>
    /// <param name="overlays">Tells the newest block in memory, and how many there are.</param>
    /// <param name="scattered">Told of each chunk of which blocks went to new space.</param>
    /// <param name="ended">Called when all that could be written was.</param>
    public WriteBack(
        IEventLoop loop,
        IBlockDevice device,
        Superblock super,
        BufferPool pool,
        SpaceMap space,
        ReadPeriods reads,
        UnitsInFlight inFlight,
        BlobUnpacker unpacker,
        StoreHealth health,
        Journal journal,
        MemoryBudget memory,
        DiskSpeed speed,
        WriteBackPlace place,
        WriteBackInstaller install,
        Func<(long Version, long Blocks)> overlays,
        Action<Chunk> scattered,
        Action ended
    )
    {
        (_loop, _device, _super, _pool, _space) = (loop, device, super, pool, space);
        (_reads, _inFlight, _unpacker, _health) = (reads, inFlight, unpacker, health);
        (_install, _overlays, _ended) = (install, overlays, ended);
        (_speed, _scattered) = (speed, scattered);
        _pace = new WriteBackPace(
            loop,
            journal,
            memory,
            health,
            speed,
            inFlight,
            super.JournalId is not null,
            place,
            Continue
        );
    }

    /// <summary>True if the last write-back wrote anything.</summary>
    public bool HasWritten { get; private set; }

    /// <summary>True if any block is in memory, and not yet in its place.</summary>
    public bool HasBlocks => _overlays().Blocks > 0;

    /// <summary>True if any of those is <see cref="OverlayBlock.IsRotten"/>.</summary>
    public bool HasRottenBlocks =>
        Chunks.Any(chunk => Enumerable.Range(0, Chunk.Blocks).Any(block => chunk.OverlayAt(block)?.IsRotten == true));

    /// <inheritdoc cref="WriteBackPace.IsLoadLight"/>
    public bool IsLoadLight => _pace.IsLoadLight;

    /// <inheritdoc cref="WriteBackPace.IsLoadHeavy"/>
    public bool IsLoadHeavy => _pace.IsLoadHeavy;

    private bool HasMore => _nextChunk < _collecting.Count || _returning.Count > 0;

    /// <summary>Chunks that may hold blocks in memory.</summary>
    public IEnumerable<Chunk> Chunks => _waiting.Concat(_collecting.Skip(_nextChunk));

    /// <summary>Notes a chunk that has a block in memory, unless it is noted already.</summary>
    public void Add(Chunk chunk)
    {
        if (!chunk.InOverlayList)
        {
            chunk.InOverlayList = true;
            _waiting.Add(chunk);
        }
    }

    /// <summary>A small write changes so many blocks.</summary>
    public void CountChanges(int blocks) => _pace.CountChanges(blocks);

    /// <summary>Begins, after this pass of the loop: the caller may be in the middle of applying a
    /// transaction.</summary>
    /// <param name="paced">Nobody waits for it.</param>
    public void Begin(bool paced)
    {
        (long version, long blocks) = _overlays();
        Invariant.Holds(_collecting.Count == 0 && _operations == 0);
        _pace.Begin(paced, blocks);
        (_collecting, _waiting) = (_waiting, _collecting);
        _nextChunk = _nextBlock = 0;
        HasWritten = false;
        _isActive = true;

        // What is written over from now on waits for the next time: reads that began before it may still look at its
        // unit.
        _version = version;
        _period = _reads.Advance();
        ContinueLater();
    }

    /// <summary>Somebody waits for it now.</summary>
    public void Hurry()
    {
        if (_pace.Hurry())
        {
            ContinueLater();
        }
    }

    /// <summary>The journal has grown, so more may be due.</summary>
    public void Follow() => _pace.Follow();

    /// <summary>A write-back that begins from now on waits, and its checkpoint with it. None may be under
    /// way.</summary>
    public void Hold()
    {
        Invariant.Holds(!_isActive);
        _isHeld = true;
    }

    /// <summary>Ends a <see cref="Hold"/>.</summary>
    public void Resume()
    {
        _isHeld = false;
        ContinueLater();
    }

    /// <summary>The store is closed.</summary>
    public void Stop() => _pace.End();

    private void ContinueLater() => _loop.Defer(static state => ((WriteBack)state!).Continue(), this);

    /// <summary>True if all that the block is made of is on stable storage.</summary>
    private bool IsSettled(OverlayBlock overlay)
    {
        foreach (ref readonly Piece piece in overlay.Pieces)
        {
            if ((piece.Kind == PieceKind.Journal && !piece.Batch!.Durable) || _inFlight.Contains(in piece))
            {
                return false;
            }
        }

        // A staged write may still be on its way to the block's place, and would land on top of the newer content.
        return overlay.Home == 0 || !_inFlight.Any || !_inFlight.Contains(overlay.Home);
    }

    /// <summary>Starts what may be written by now.</summary>
    public void Continue()
    {
        // An operation that finds nothing left to write ends inside Go and calls back here: the outer call goes on.
        if (_isRunning || _isHeld || !_isActive || !_health.IsRunning || !_reads.IsOver(_period))
        {
            return;
        }

        _isRunning = true;
        while (_operations < (_pace.IsPaced ? 1 : Depth) && HasMore)
        {
            bool sorts = _pace.MayReturn;
            bool mayReturn = sorts || _pace.IsProbeDue;
            if (_pace.IsAhead(mayReturn))
            {
                break;
            }

            CollectCandidates(
                mayReturn && _pace.TakesSmallSteps ? MostBlocks / WriteBackPace.ReturnedAtOnce : 1,
                sorts
            );
            if (_candidates.Count == 0)
            {
                if (HasMore)
                {
                    _loop.Post(static state => ((WriteBack)state!).Continue(), this); // others have their turn first
                }

                break;
            }

            WriteBackOperation write = _operationPool.TryPop(out WriteBackOperation? pooled)
                ? pooled
                : new WriteBackOperation(this);
            write.Begin(_pool.Rent(_candidates.Count * BlockSize));
            _operations++;
            _pace.CountStarted(_candidates.Count);
            AddCandidates(write, mayReturn, inPlace: true);
            AddCandidates(write, mayReturn, inPlace: false);
            write.Go();
        }

        _isRunning = false;
        if (_health.Failure is null && _operations == 0 && !HasMore)
        {
            _collecting.Clear();
            _isActive = false;
            _pace.End();
            _ended();
        }
    }

    /// <summary>Chooses the blocks of the next write.</summary>
    /// <param name="returnWork">What a block that returns to its place counts, where one that goes to new space counts
    /// 1.</param>
    /// <param name="sorts">Blocks that can return are set aside until all are known, and then come in order.</param>
    private void CollectCandidates(int returnWork, bool sorts)
    {
        _candidates.Clear();
        int work = 0;
        int sorted = 0;
        while (_nextChunk < _collecting.Count && work < MostBlocks && sorted < SortedAtOnce)
        {
            Chunk chunk = _collecting[_nextChunk];
            if (chunk.Owner is null || chunk.OverlayMask == 0)
            {
                chunk.InOverlayList = false;
                _nextChunk++;
                _nextBlock = 0; // the last write may have taken all that was left of this one
                continue;
            }

            while (_nextBlock < Chunk.Blocks && work < MostBlocks)
            {
                ulong rest = chunk.OverlayMask >> _nextBlock;
                if (rest == 0)
                {
                    _nextBlock = Chunk.Blocks;
                    break;
                }

                _nextBlock += BitOperations.TrailingZeroCount(rest);
                OverlayBlock overlay = chunk.OverlayAt(_nextBlock)!;
                bool isDue = overlay.Version <= _version && IsSettled(overlay);
                if (isDue && sorts && overlay.Home != 0 && overlay.IsInMemory)
                {
                    _returning.Enqueue((chunk, _nextBlock), overlay.Home);
                    sorted++;
                }
                else if (isDue)
                {
                    _candidates.Add((chunk, _nextBlock));
                    work +=
                        overlay.IsInBlob ? BlobWork
                        : overlay.Home != 0 ? returnWork
                        : 1;
                }

                _nextBlock++;
            }

            if (_nextBlock == Chunk.Blocks)
            {
                _nextBlock = 0;
                _nextChunk++;
                _waiting.Add(chunk); // looked at again next time; it may be empty by then
            }
        }

        while (
            _nextChunk == _collecting.Count
            && work < MostBlocks
            && sorted++ < SortedAtOnce
            && _returning.TryDequeue(out (Chunk Chunk, int Block) next, out _)
        )
        {
            // A block that was written over or dropped since it was set aside waits for the next time.
            if (next.Chunk.Owner is not null && next.Chunk.OverlayAt(next.Block)?.Version <= _version)
            {
                _candidates.Add(next);
                work += returnWork;
            }
        }
    }

    private void AddCandidates(WriteBackOperation write, bool mayReturn, bool inPlace)
    {
        for (int i = 0; i < _candidates.Count; i++)
        {
            (Chunk chunk, int block) = _candidates[i];
            OverlayBlock overlay = chunk.OverlayAt(block)!;
            bool hasPlace = mayReturn && overlay.Home != 0 && overlay.IsInMemory;
            if (hasPlace == inPlace)
            {
                Prefetch(i + 1);
                write.Add(chunk, block, overlay, inPlace ? overlay.Home : 0);
            }
        }
    }

    // What was written seconds ago has left the processor's caches.
    private void Prefetch(int candidate)
    {
        if (candidate < _candidates.Count)
        {
            (Chunk chunk, int block) = _candidates[candidate];
            ref readonly Piece piece = ref chunk.OverlayAt(block)![0];
            if (piece.Kind == PieceKind.Journal)
            {
                ProcessorCache.Prefetch(piece.Batch!.Span.Slice(piece.Source, piece.Length));
            }
        }
    }

    /// <summary>One buffer of blocks on its way: parts still on the disk are read, checked and merged, then it is
    /// written.</summary>
    private sealed class WriteBackOperation(WriteBack owner) : BlockCompletion
    {
        private readonly List<WriteBackItem> _items = new(MostBlocks);
        private readonly DiskPatches _patches = new(
            owner._device,
            owner._super,
            owner._pool,
            owner._unpacker,
            owner._inFlight
        );
        private PageBuffer _buffer = null!;
        private int _pending;
        private long _wanted;
        private long _got;
        private bool _readFailed;
        private bool _writing;
        private int _writes;
        private TimeSpan _writtenAt;

        /// <summary>Takes the reference on a buffer over, and is used again from its start on.</summary>
        public void Begin(PageBuffer buffer)
        {
            _buffer = buffer;
            _pending = 1;
            _wanted = _got = 0;
            _readFailed = _writing = false;
        }

        /// <summary>Adds a block; those that go back to their unit (not 0) come first.</summary>
        public void Add(Chunk chunk, int block, OverlayBlock overlay, long unit)
        {
            _pending += _patches.Fill(overlay, _buffer.Span, _items.Count * BlockSize, this, out _);
            _items.Add(new WriteBackItem(chunk, block, overlay, overlay.Version, unit, unit != 0));
        }

        public void Go() => Done();

        public override void OnDone(int result)
        {
            if (_writing)
            {
                _got += Math.Max(0, result);
            }
            else
            {
                // A short read leaves zeroes, which no checksum of what is missing fits.
                _readFailed |= result <= 0 || result % BlockSize != 0;
            }

            Done();
        }

        private void Done()
        {
            if (--_pending > 0)
            {
                return;
            }

            if (!_writing)
            {
                _writing = true;
                HashSet<int> damaged = owner._damagedBlocks;
                damaged.Clear();
                bool good = _patches.Apply(_buffer.Span, damaged) && !_readFailed;
                if (!owner._health.IsClosed)
                {
                    Write(good ? null : damaged);
                    return;
                }
            }

            owner._operations--;
            if (owner._health.IsClosed || _got != _wanted)
            {
                _buffer.Release();
                if (!owner._health.IsClosed)
                {
                    owner._health.Fail(DeviceResult.Failure("write-back", _wanted, _got));
                }

                return;
            }

            if (_items is [{ InPlace: true }, ..])
            {
                owner._pace.OnScattered(_writes, _writtenAt);
            }

            owner._speed.CountUnflushed(_items.Count);
            Install();
            _buffer.Release();
            _items.Clear();
            owner._operationPool.Push(this);
            owner.Continue();
        }

        private void Write(HashSet<int>? damaged)
        {
            _pending = 1;
            Span<WriteBackItem> items = CollectionsMarshal.AsSpan(_items);
            for (int i = 0; i < items.Length; i++)
            {
                // What is to be merged with damaged data is written for nothing, and stays what it is. A read that
                // failed left a page of zeroes, whose checksum is not the unit's.
                items[i].Checksum = Crc32C.Compute(_buffer.Span.Slice(i * BlockSize, BlockSize));
                items[i].Checksum ^= items[i].IsRotten ? uint.MaxValue : 0;
                items[i].Damaged = damaged is not null && damaged.Contains(i) && !items[i].IsRotten;
            }

            (_writes, _writtenAt) = (0, owner._loop.Now);
            int at = 0;
            while (at < items.Length)
            {
                long start = items[at].Unit;
                int count = 1;
                if (start != 0)
                {
                    while (at + count < items.Length && items[at + count].Unit == start + count)
                    {
                        count++;
                    }
                }
                else
                {
                    count = (int)owner._space.AllocateRoomy((uint)(items.Length - at), out start);
                    if (count == 0)
                    {
                        _items.RemoveRange(at, items.Length - at); // no room: these stay in memory and in the journal
                        break;
                    }

                    for (int i = 0; i < count; i++)
                    {
                        items[at + i].Unit = start + i;
                    }
                }

                _wanted += count * BlockSize;
                _pending++;
                _writes++;
                owner._space.CountUnplaced(items[at].InPlace ? 0 : count);
                owner.HasWritten = true;
                owner._device.Write(
                    owner._super.UnitOffset(start),
                    _buffer.Slice(at * BlockSize, count * BlockSize),
                    durable: false,
                    this
                );
                at += count;
            }

            Done();
        }

        private void Install()
        {
            ReadOnlySpan<WriteBackItem> items = CollectionsMarshal.AsSpan(_items);
            for (int i = 0; i < items.Length; i++)
            {
                owner._install(in items[i], _buffer.Span.Slice(i * BlockSize, BlockSize));
                if (!items[i].InPlace && (i + 1 == items.Length || items[i + 1].Chunk != items[i].Chunk))
                {
                    owner._scattered(items[i].Chunk);
                }
            }
        }
    }
}
