using System.Runtime.InteropServices;
using Storage.Invariants;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Applies what the journal has after the last checkpoint once more. Loop only.</summary>
internal sealed class JournalReplay(Journal journal, StepRunner steps, SpaceMap space)
{
    private readonly List<TransactionStep> _steps = [];
    private readonly WritePlan _plan = new();

    /// <summary>Applies a batch's transactions but for those up to one that the checkpoint has.</summary>
    /// <exception cref="MalformedDataException">It is not what a store writes.</exception>
    public void Replay(JournalBatch batch, ulong applied)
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
                ReplayTransaction(batch, rest.Slice(Journal.TransactionHeader, metaLength), dataAt);
                journal.OnReplayed(batch.FirstTransaction + (ulong)i);
            }

            at = dataAt + dataLength;
        }
    }

    private void ReplayTransaction(JournalBatch batch, ReadOnlySpan<byte> meta, int dataAt)
    {
        _plan.Clear();
        _steps.Clear();
        var reader = new WireReader(meta);
        int count = reader.ReadCount(13);
        for (int i = 0; i < count; i++)
        {
            TransactionStep step = Transaction.DecodeStep(ref reader);
            _steps.Add(step);
            if (step.Code == TransactionCode.Write)
            {
                ReadDirect(ref reader);
            }
        }

        reader.ExpectEnd();
        var cursor = new ApplyCursor(batch, dataAt, _plan);
        steps.Run(CollectionsMarshal.AsSpan(_steps), ref cursor);
    }

    private void ReadDirect(ref WireReader reader)
    {
        int blocks = reader.ReadInt32();
        bool packed = (blocks & DirectFormat.HasBlobs) != 0;
        bool hasRoom = (blocks & DirectFormat.HasRoom) != 0;
        bool isWide = (blocks & DirectFormat.HasWideUnits) != 0;
        blocks &= ~(DirectFormat.HasBlobs | DirectFormat.HasRoom | DirectFormat.HasWideUnits);
        if (blocks == 0)
        {
            _plan.EndWrite(0, 0);
        }
        else if (hasRoom)
        {
            var room = new WireReader(reader.ReadBytes());
            ReadRuns(ref room, blocks, packed, isWide);
        }
        else
        {
            ReadRuns(ref reader, blocks, packed, isWide);
        }
    }

    private void ReadRuns(ref WireReader reader, int blocks, bool packed, bool isWide)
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

            // Space freed after the last checkpoint is not given out before the next: whoever replays finds it free.
            Invariant.Holds(space.AddReferences(start, length) == length);
            space.CountUnplaced(length);
        }

        Invariant.Holds(total == blocks);
        for (long i = 0; i < raw; i++)
        {
            _plan.AddChecksum(reader.ReadUInt32());
        }

        _plan.EndWrite(first, blocks);
    }
}
