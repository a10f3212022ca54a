using Storage.Coding;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Prepares a transaction for the journal: its large writes get space of their own and go there, its small ones ride in
/// the journal unless they ask to be placed at once, or become side writes. Holds one transaction at a time. Loop only.
/// </summary>
/// <param name="objects">Tells where objects end.</param>
/// <param name="space">Gives units to large writes.</param>
/// <param name="compressions">Says which of them are compressed.</param>
/// <param name="packing">Compresses those.</param>
/// <param name="writer">Writes the others.</param>
/// <param name="once">Says when small writes are side writes.</param>
/// <param name="sideWrites">Takes those.</param>
/// <param name="staging">Says when large writes ride in the journal as well.</param>
/// <param name="pool">Memory for data that does not lie as the disk wants it.</param>
/// <param name="leastBytes">Of whole blocks, that make a write a large one.</param>
internal sealed class WritePlanner(
    OnodeCache objects,
    SpaceMap space,
    PoolCompressions compressions,
    PackQueue packing,
    DataWriter writer,
    WriteOncePolicy once,
    GatheredWrites sideWrites,
    WriteStaging staging,
    BufferPool pool,
    int leastBytes
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int LargestRecord = BufferPool.LargestBuffer - BlockSize;
    private readonly WireWriter _steps = new(4096);
    private readonly GatheredWrites _placedAtOnce = new(writer, pool, areSideWrites: false);
    private readonly byte[] _lastBlock = new byte[BlockSize];

    /// <summary>Where the transaction's large writes go.</summary>
    public WritePlan Plan { get; } = new();

    /// <summary>Its steps as they go to the journal.</summary>
    public ReadOnlySpan<byte> Steps => _steps.WrittenSpan;

    /// <summary>Gives large writes their space and encodes the steps.</summary>
    /// <returns>Bytes of inline data.</returns>
    /// <exception cref="StoreFullException">Nothing is free.</exception>
    /// <exception cref="ArgumentException">It is too large for the journal.</exception>
    public int Prepare(Transaction transaction) => Prepare(transaction, Stages(transaction));

    private bool Stages(Transaction transaction)
    {
        if (transaction.DataLength < leastBytes)
        {
            if (transaction.DataLength > 0)
            {
                staging.OnSmallWrite();
            }

            return false;
        }

        // Clones have to share what is placed at once. After a replay, each would have a copy of a staged write.
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.IsPlacedAtOnce)
            {
                return false;
            }
        }

        return staging.OnLargeWrite(transaction.DataLength);
    }

    private int Prepare(Transaction transaction, bool stages)
    {
        _steps.Clear();
        Plan.Clear();
        Plan.IsStaged = stages;
        long inline = 0;
        ReadOnlySpan<TransactionStep> steps = transaction.Steps;
        bool writesOnce = transaction.DataLength < leastBytes && once.Applies;
        _steps.WriteInt32(steps.Length);
        for (int i = 0; i < steps.Length; i++)
        {
            StepFormat.Encode(_steps, in steps[i]);
            if (steps[i].Code == TransactionCode.Write)
            {
                bool isSideWrite = writesOnce && !steps[i].IsPlacedAtOnce;
                int blocks = DirectRange(steps, i, isSideWrite ? BlockSize : leastBytes, out long first);
                inline += steps[i].Length - PlanWrite(in steps[i], blocks, first, isSideWrite);
            }
        }

        if (inline > StoreLimits.LargestInlineData || _steps.Length + inline > LargestRecord)
        {
            GiveBackRuns();
            return stages ? Prepare(transaction, stages: false) : throw TooLarge(inline);
        }

        return (int)inline;
    }

    /// <summary>Copies the small writes to where the journal has room for them.</summary>
    public void CopyInlineData(Transaction transaction, Span<byte> room)
    {
        int at = 0;
        int write = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code != TransactionCode.Write)
            {
                continue;
            }

            ReadOnlySpan<byte> data = step.Data.Span;
            DirectWrite direct = Plan.Writes[write++];
            if (direct.Blocks > 0 && !Plan.IsStaged)
            {
                int head = (int)(direct.FirstBlock * BlockSize - step.Offset);
                data[..head].CopyTo(room[at..]);
                at += head;
                data = data[Math.Min(data.Length, head + direct.Blocks * BlockSize)..];
            }

            data.CopyTo(room[at..]);
            at += data.Length;
        }
    }

    /// <summary>Sends the large writes on their way, once the transaction is applied.</summary>
    public void StartWrites(Transaction transaction, in JournalRecord record)
    {
        int write = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code != TransactionCode.Write)
            {
                continue;
            }

            DirectWrite direct = Plan.Writes[write++];
            if (direct.Blocks == 0)
            {
                continue;
            }

            BufferSegment data = DirectData(in step, direct.FirstBlock, direct.Blocks);
            int bytes = direct.Blocks * BlockSize;
            if (bytes < leastBytes && direct.Job is null)
            {
                (direct.IsSideWrite ? sideWrites : _placedAtOnce).Add(record.Batch, data.Span, Plan.RunsOf(in direct));
                continue;
            }

            PageBuffer? aligned = null;
            if (data.Offset % BlockSize != 0 || data.Length < bytes)
            {
                aligned = pool.Rent(bytes);
                CopyPadded(data.Span, aligned.Span[..bytes]);
                data = aligned.Slice(0, bytes);
            }

            IDataWaiter waiter = Plan.IsStaged ? staging.Begin(record.Batch.LastTransaction, bytes) : record.Batch;
            if (direct.Job is null)
            {
                writer.Write(waiter, Plan.RunsOf(in direct), data, null);
            }
            else
            {
                packing.Start(
                    direct.Job,
                    waiter,
                    record.MetaAt,
                    data,
                    Plan.RunsOf(in direct),
                    Plan.ChecksumsFrom(in direct)[..direct.Blocks]
                );
            }

            aligned?.Release();
        }

        _placedAtOnce.Start();
    }

    /// <summary>The bytes of a write that go to new space. They end within their last block if the object ends
    /// there.</summary>
    private static BufferSegment DirectData(in TransactionStep step, long first, int blocks)
    {
        int head = (int)((first * BlockSize) - step.Offset);
        return step.Data.Slice(head, Math.Min(blocks * BlockSize, step.Data.Length - head));
    }

    private static void CopyPadded(ReadOnlySpan<byte> data, Span<byte> blocks)
    {
        data.CopyTo(blocks);
        blocks[data.Length..].Clear();
    }

    /// <summary>Blocks of a write that go to new space; 0 if they ride in the journal.</summary>
    private int DirectRange(ReadOnlySpan<TransactionStep> steps, int index, int least, out long first)
    {
        ref readonly TransactionStep step = ref steps[index];
        long end = step.Offset + step.Length;
        first = (step.Offset + BlockSize - 1) / BlockSize;
        long blocks = (end / BlockSize) - first;
        if (!step.IsPlacedAtOnce)
        {
            return blocks * BlockSize >= least ? (int)blocks : 0;
        }

        // Behind an object's end its last block holds zeroes, so the write knows all of that block.
        return (int)Math.Max(0, blocks + (end % BlockSize != 0 && EndsObject(steps[..index], in step) ? 1 : 0));
    }

    /// <summary>True if an object surely has no byte behind a write, given the steps that come before it.</summary>
    private bool EndsObject(ReadOnlySpan<TransactionStep> before, in TransactionStep write)
    {
        long end = write.Offset + write.Length;
        foreach (ref readonly TransactionStep step in before)
        {
            bool mayLengthen = step.Code switch
            {
                TransactionCode.Write or TransactionCode.Zero or TransactionCode.Truncate => step.Object == write.Object
                    && step.Length > end - step.Offset,
                TransactionCode.CloneRange => step.Destination == write.Object
                    && step.Length > end - step.DestinationOffset,
                TransactionCode.Clone or TransactionCode.Move => step.Destination == write.Object,
                _ => step.Code == TransactionCode.SplitCollection,
            };
            if (mayLengthen)
            {
                return false;
            }
        }

        return (objects.Find(write.Collection, write.Object!)?.Size ?? 0) <= end;
    }

    // Returns the bytes that the journal does not get.
    private int PlanWrite(in TransactionStep step, int blocks, long first, bool isSideWrite)
    {
        if (blocks == 0)
        {
            _steps.WriteInt32(0);
            Plan.EndWrite(first, 0);
            return 0;
        }

        BufferSegment data = DirectData(in step, first, blocks);
        PlaceRaw(data, blocks, isSideWrite);
        long pool = step.Collection.Group.Pool;
        PackJob? job = null;
        CompressionSettings settings = default!;
        bool packs = !isSideWrite && PackJob.HasParts(first, blocks) && compressions.TryGet(pool, out settings);
        if (Plan.IsStaged)
        {
            _steps.WriteInt32(0); // as for a small write
            job = packs ? packing.PlanStaged(settings, pool, first) : null;
        }
        else if (packs)
        {
            job = packing.Plan(_steps, settings, pool, first, Plan.NewRuns, Plan.NewChecksums);
        }
        else
        {
            bool isWide = DirectFormat.IsWide(Plan.NewRuns);
            _steps.WriteInt32(
                blocks | (isWide ? DirectFormat.HasWideUnits : 0) | (isSideWrite ? DirectFormat.IsSideWrite : 0)
            );
            DirectFormat.WriteRuns(_steps, first, Plan.NewRuns, Plan.NewChecksums, mayBeBlobs: false, isWide);
        }

        once.Count(isSideWrite ? blocks : 0);
        Plan.EndWrite(first, blocks, job, isSideWrite);
        return Plan.IsStaged ? 0 : data.Length;
    }

    /// <summary>Gives blocks their space and checksums, as they are. Checksums that came with the data are not computed
    /// again.</summary>
    private void PlaceRaw(BufferSegment data, int blocks, bool isSideWrite)
    {
        int left = blocks;
        while (left > 0)
        {
            uint got = isSideWrite
                ? space.AllocateRoomy((uint)left, out long start)
                : space.Allocate((uint)left, out start);
            if (got == 0)
            {
                GiveBackRuns();
                throw new StoreFullException($"no room for {blocks} blocks");
            }

            Plan.AddRun(new DirectRun(start, got));
            space.CountUnplaced(got);
            left -= (int)got;
        }

        int whole = data.Length / BlockSize;
        for (int i = 0; i < whole; i++)
        {
            Plan.AddChecksum(data.Slice(i * BlockSize, BlockSize).Checksum());
        }

        if (whole < blocks)
        {
            CopyPadded(data.Span[(whole * BlockSize)..], _lastBlock);
            Plan.AddChecksum(Crc32C.Compute(_lastBlock));
        }
    }

    private ArgumentException TooLarge(long inline) =>
        new(
            inline > StoreLimits.LargestInlineData
                ? $"a transaction with {inline} bytes in small writes; the limit is {StoreLimits.LargestInlineData}"
                : $"a transaction of {_steps.Length + inline} bytes; the limit is {LargestRecord}"
        );

    private void GiveBackRuns()
    {
        foreach (ref readonly DirectRun run in Plan.Runs)
        {
            space.Free(run.Start, run.Count);
            space.CountPlaced(run.Count);
        }

        Plan.Clear();
    }
}
