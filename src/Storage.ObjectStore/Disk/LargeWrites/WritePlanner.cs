using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Prepares a transaction for the journal: its large writes get space of their own and go there, its small ones ride in
/// the journal. Holds one transaction at a time. Loop only.
/// </summary>
/// <param name="space">Gives units to large writes.</param>
/// <param name="compressions">Says which of them are compressed.</param>
/// <param name="packing">Compresses those.</param>
/// <param name="writer">Writes the others.</param>
/// <param name="pool">Memory for data that does not lie as the disk wants it.</param>
/// <param name="leastBytes">Of whole blocks, that make a write a large one.</param>
internal sealed class WritePlanner(
    SpaceMap space,
    PoolCompressions compressions,
    PackQueue packing,
    DataWriter writer,
    BufferPool pool,
    int leastBytes
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly WireWriter _steps = new(4096);

    /// <summary>Where the transaction's large writes go.</summary>
    public WritePlan Plan { get; } = new();

    /// <summary>Its steps as they go to the journal.</summary>
    public ReadOnlySpan<byte> Steps => _steps.WrittenSpan;

    /// <summary>Gives large writes their space and encodes the steps.</summary>
    /// <returns>Bytes of inline data.</returns>
    /// <exception cref="StoreFullException">Nothing is free.</exception>
    /// <exception cref="ArgumentException">It is too large for the journal.</exception>
    public int Prepare(Transaction transaction)
    {
        _steps.Clear();
        Plan.Clear();
        long inline = 0;
        ReadOnlySpan<TransactionStep> steps = transaction.Steps;
        foreach (ref readonly TransactionStep step in steps)
        {
            if (step.Code == TransactionCode.Write)
            {
                inline += step.Length - DirectRange(in step, out _) * BlockSize;
            }
        }

        if (inline > StoreLimits.LargestInlineData)
        {
            throw new ArgumentException(
                $"a transaction with {inline} bytes in small writes; the limit is {StoreLimits.LargestInlineData}"
            );
        }

        _steps.WriteInt32(steps.Length);
        foreach (ref readonly TransactionStep step in steps)
        {
            Transaction.EncodeStep(_steps, in step);
            if (step.Code == TransactionCode.Write)
            {
                PlanWrite(in step);
            }
        }

        if (_steps.Length + inline > BufferPool.LargestBuffer - BlockSize)
        {
            GiveBackRuns();
            throw new ArgumentException(
                $"a transaction of {_steps.Length + inline} bytes; the limit is {BufferPool.LargestBuffer - BlockSize}"
            );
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
            if (direct.Blocks > 0)
            {
                int head = (int)(direct.FirstBlock * BlockSize - step.Offset);
                data[..head].CopyTo(room[at..]);
                at += head;
                data = data[(head + direct.Blocks * BlockSize)..];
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

            BufferSegment data = step.Data.Slice(
                (int)(direct.FirstBlock * BlockSize - step.Offset),
                direct.Blocks * BlockSize
            );
            PageBuffer? aligned = null;
            if (data.Offset % BlockSize != 0)
            {
                aligned = pool.Rent(data.Length);
                data.Span.CopyTo(aligned.Span);
                data = aligned.Slice(0, data.Length);
            }

            if (direct.Job is null)
            {
                writer.Write(record.Batch, Plan.RunsOf(in direct), data, null);
            }
            else
            {
                packing.Start(
                    direct.Job,
                    in record,
                    data,
                    Plan.RunsOf(in direct),
                    Plan.ChecksumsFrom(in direct)[..direct.Blocks]
                );
            }

            aligned?.Release();
        }
    }

    /// <summary>Whole blocks of a write that go to new space; 0 if they ride in the journal.</summary>
    private int DirectRange(in TransactionStep step, out long first)
    {
        first = (step.Offset + BlockSize - 1) / BlockSize;
        long blocks = (step.Offset + step.Length) / BlockSize - first;
        return blocks * BlockSize >= leastBytes ? (int)blocks : 0;
    }

    private void PlanWrite(in TransactionStep step)
    {
        int blocks = DirectRange(in step, out long first);
        PackJob? job = null;
        if (blocks == 0)
        {
            _steps.WriteInt32(0);
        }
        else
        {
            PlaceRaw(step.Data.Slice((int)(first * BlockSize - step.Offset), blocks * BlockSize));
            long pool = step.Collection.Group.Pool;
            if (PackJob.HasParts(first, blocks) && compressions.TryGet(pool, out CompressionSettings settings))
            {
                job = packing.Plan(_steps, settings, pool, first, Plan.NewRuns, Plan.NewChecksums);
            }
            else
            {
                bool isWide = DirectFormat.IsWide(Plan.NewRuns);
                _steps.WriteInt32(blocks | (isWide ? DirectFormat.HasWideUnits : 0));
                DirectFormat.WriteRuns(_steps, first, Plan.NewRuns, Plan.NewChecksums, mayBeBlobs: false, isWide);
            }
        }

        Plan.EndWrite(first, blocks, job);
    }

    /// <summary>Gives blocks their space and checksums, as they are. Checksums that came with the data are not computed
    /// again.</summary>
    private void PlaceRaw(BufferSegment data)
    {
        int blocks = data.Length / BlockSize;
        int left = blocks;
        while (left > 0)
        {
            uint got = space.Allocate((uint)left, out long start);
            if (got == 0)
            {
                GiveBackRuns();
                throw new StoreFullException($"no room for {blocks} blocks");
            }

            Plan.AddRun(new DirectRun(start, got));
            space.CountUnplaced(got);
            left -= (int)got;
        }

        for (int i = 0; i < blocks; i++)
        {
            Plan.AddChecksum(data.Slice(i * BlockSize, BlockSize).Checksum());
        }
    }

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
