using System.Buffers.Binary;
using Storage.Gateway;

namespace Storage.Nvme;

/// <summary>Dataset Management for one controller. A command of a few bytes can name terabytes, so only a few commands
/// run at once, and each frees its ranges in steps.</summary>
internal sealed class Deallocation(NamespaceIo io)
{
    /// <summary>Bytes that one call of the session frees.</summary>
    public const long LongestStep = 256 << 20;

    private const int MostRunning = 8;
    private const int RangeLength = 16;
    private const uint Deallocate = 1 << 2; // AD in CDW11; the other attributes are hints

    private readonly Queue<TaskCompletionSource> _waiting = new();
    private int _running;

    /// <summary>Judges a command before its data is there. Linux sends a whole page for any number of ranges.</summary>
    public static NvmeStatus Check(in NvmeCommand command) =>
        command.DataLength >= CountRanges(command) * RangeLength && command.DataLength <= 256 * RangeLength
            ? NvmeStatus.Success
            : NvmeStatus.DataLengthInvalid;

    public async Task<NvmeStatus> RunAsync(NvmeRequest request)
    {
        int count = (request.Command.Dword11 & Deallocate) != 0 ? CountRanges(request.Command) : 0;
        (ulong First, uint Blocks)[] ranges = [.. Enumerable.Range(0, count).Select(index => RangeAt(request, index))];
        if (!ranges.All(range => io.Contains(range.First, range.Blocks)))
        {
            return NvmeStatus.BlockOutOfRange;
        }

        TimeSpan began = io.Now;
        int aborts = io.Session.Reservations.Aborts;
        if (++_running > MostRunning)
        {
            var turn = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Enqueue(turn);
            await turn.Task;
        }

        try
        {
            TargetStatus status = await FreeAsync(ranges, request, aborts);
            io.Count(VolumeOperation.Discard, ranges.Sum(range => range.Blocks) * io.BlockSize, status, began);
            return NamespaceIo.StatusOf(status, isWrite: true);
        }
        finally
        {
            _running--;
            if (_waiting.TryDequeue(out TaskCompletionSource? next))
            {
                next.SetResult();
            }
        }
    }

    private static int CountRanges(in NvmeCommand command) => (byte)command.Dword10 + 1;

    private static (ulong First, uint Blocks) RangeAt(NvmeRequest request, int index)
    {
        Span<byte> range = request.Data.Span[(index * RangeLength)..];
        return (
            BinaryPrimitives.ReadUInt64LittleEndian(range[8..]),
            BinaryPrimitives.ReadUInt32LittleEndian(range[4..])
        );
    }

    private async Task<TargetStatus> FreeAsync((ulong First, uint Blocks)[] ranges, NvmeRequest request, int aborts)
    {
        TargetSession session = io.Session;
        foreach ((ulong first, uint blocks) in ranges)
        {
            long end = (long)(first + blocks) * io.BlockSize;
            for (long offset = (long)first * io.BlockSize; offset < end; offset += LongestStep)
            {
                // A host that has given the command up may have written to the rest of its ranges since.
                if (request.Connection.IsEnding || session.Reservations.Aborts != aborts)
                {
                    return TargetStatus.Aborted;
                }

                // Where zeroing is fast, Identify promises that deallocated blocks read as zeroes.
                long length = Math.Min(LongestStep, end - offset);
                TargetOutcome outcome = session.ZeroesFast
                    ? await session.ZeroAsync(offset, length, keepAllocated: false)
                    : await session.DiscardAsync(offset, length);
                if (!outcome.IsOk)
                {
                    return outcome.Status;
                }
            }
        }

        return TargetStatus.Ok;
    }
}
