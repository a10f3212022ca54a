using System.Runtime.InteropServices;
using Storage.Invariants;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Applies what the journal has after the last checkpoint once more. Loop only.</summary>
internal sealed class JournalReplay(Journal journal, StepRunner steps, SpaceMap space, MetadataFetcher fetcher)
{
    private const int TransactionsAhead = 1024;

    private readonly List<TransactionStep> _steps = [];
    private readonly WritePlan _plan = new();

    /// <summary>Applies the transactions of batches but for those up to one that the checkpoint has. The metadata of
    /// some at a time is read ahead by many threads.</summary>
    /// <exception cref="MalformedDataException">It is not what a store writes.</exception>
    public void Replay(List<JournalBatch> batches, ulong applied)
    {
        for (int next = 0; next < batches.Count; )
        {
            var window = new List<JournalBatch>();
            for (int transactions = 0; next < batches.Count && transactions < TransactionsAhead; next++)
            {
                window.Add(batches[next]);
                transactions += batches[next].Transactions;
            }

            fetcher.FetchNow(wait =>
                window.ForEach(batch =>
                    Walk(batch, applied, (_, _) => fetcher.FetchSteps(CollectionsMarshal.AsSpan(_steps), wait))
                )
            );
            window.ForEach(batch => Walk(batch, applied, (transaction, dataAt) => Apply(batch, transaction, dataAt)));
        }
    }

    /// <summary>The blocks of a batch's side writes. Nothing is applied.</summary>
    /// <exception cref="MalformedDataException">It is not what a store writes.</exception>
    public List<(long Unit, uint Checksum)> ListSideBlocks(JournalBatch batch)
    {
        List<(long, uint)> blocks = [];
        Walk(batch, applied: 0, (_, _) => _plan.ListSideBlocks(blocks));
        return blocks;
    }

    /// <summary>Decodes each transaction of a batch after one, and tells its number and where its data lies.</summary>
    private void Walk(JournalBatch batch, ulong applied, Action<ulong, int> visit)
    {
        int at = JournalFormat.HeaderSize;
        for (int i = 0; i < batch.Transactions; i++)
        {
            ReadOnlySpan<byte> rest = batch.Span[at..batch.Length];
            var reader = new WireReader(rest);
            int metaLength = reader.ReadInt32();
            int dataLength = reader.ReadInt32();
            if (metaLength < 0 || dataLength < 0 || metaLength + (long)dataLength > reader.Remaining)
            {
                throw new MalformedDataException(
                    $"journal batch {batch.Sequence}: transaction of {metaLength} and {dataLength} bytes, "
                        + $"{reader.Remaining} are left"
                );
            }

            int dataAt = at + Journal.TransactionHeader + metaLength;
            if (batch.FirstTransaction + (ulong)i > applied)
            {
                Decode(rest.Slice(Journal.TransactionHeader, metaLength));
                visit(batch.FirstTransaction + (ulong)i, dataAt);
            }

            at = dataAt + dataLength;
        }
    }

    private void Decode(ReadOnlySpan<byte> meta)
    {
        _plan.Clear();
        _steps.Clear();
        var reader = new WireReader(meta);
        int count = reader.ReadCount(13);
        for (int i = 0; i < count; i++)
        {
            TransactionStep step = default;
            StepFormat.Decode(ref reader, ref step, keeper: null);
            _steps.Add(step);
            if (step.Code == TransactionCode.Write)
            {
                ReadDirect(ref reader);
            }
        }

        reader.ExpectEnd();
    }

    private void Apply(JournalBatch batch, ulong transaction, int dataAt)
    {
        foreach (ref readonly DirectRun run in _plan.Runs)
        {
            // Space freed after the last checkpoint is not given out before the next: whoever replays finds it free.
            Invariant.Holds(space.AddReferences(run.Start, run.Count) == run.Count);
            space.CountUnplaced(run.Count);
        }

        var cursor = new ApplyCursor(batch, dataAt, _plan);
        steps.Run(CollectionsMarshal.AsSpan(_steps), ref cursor);
        journal.OnReplayed(transaction);
    }

    private void ReadDirect(ref WireReader reader)
    {
        int blocks = reader.ReadInt32();
        bool packed = (blocks & DirectFormat.HasBlobs) != 0;
        bool hasRoom = (blocks & DirectFormat.HasRoom) != 0;
        bool isWide = (blocks & DirectFormat.HasWideUnits) != 0;
        bool isSideWrite = (blocks & DirectFormat.IsSideWrite) != 0;
        blocks &= ~(
            DirectFormat.IsSideWrite | DirectFormat.HasBlobs | DirectFormat.HasRoom | DirectFormat.HasWideUnits
        );
        if (blocks == 0)
        {
            _plan.EndWrite(0, 0);
        }
        else if (hasRoom)
        {
            var room = new WireReader(reader.ReadBytes());
            _plan.EndWrite(ReadRuns(ref room, blocks, packed, isWide), blocks);
        }
        else
        {
            _plan.EndWrite(ReadRuns(ref reader, blocks, packed, isWide), blocks, job: null, isSideWrite);
        }
    }

    // Returns the first block.
    private long ReadRuns(ref WireReader reader, int blocks, bool packed, bool isWide)
    {
        long first = reader.ReadInt64();
        int runs = reader.ReadCount(8);
        long total = 0;
        long raw = 0;
        for (int i = 0; i < runs; i++)
        {
            long start = UnitFormat.Read(ref reader, isWide);
            uint length = reader.ReadUInt32();
            bool isBlob = packed && reader.ReadBoolean();
            var run = new DirectRun(start, length, isBlob ? Blob.Read(ref reader, isWide) : null);
            _plan.AddRun(in run);
            total += run.Blocks;
            raw += run.Blob is null ? length : 0;
        }

        Invariant.Holds(total == blocks);
        for (long i = 0; i < raw; i++)
        {
            _plan.AddChecksum(reader.ReadUInt32());
        }

        return first;
    }
}
