using System.Buffers.Binary;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Writes a volume's object map: which data objects may exist, and which may have changed since a snapshot. The object
/// <c>volume_map.ID</c> has a u64 for each data object: 0 if it was never changed, else one more than the newest
/// snapshot that its last writer knew. The mark is durable before the data object changes, so the map is never behind,
/// whoever dies when. It may say too much: who reads it (<see cref="ObjectMap"/>) still asks the objects that it names.
/// </summary>
/// <remarks>
/// The attribute <c>newest</c> has the largest mark. A writer who knows fewer snapshots is refused by it, and looks at
/// the volume's header again: so no mark becomes smaller, also if there are several writers.
/// </remarks>
/// <param name="client">The client.</param>
/// <param name="volume">The volume whose map it is.</param>
internal sealed class ObjectMarks(IObjectClient client, Volume volume)
{
    private const string NewestAttribute = "newest";
    private const int MostAtOnce = 64;

    private readonly SortedSet<long> _wanted = [];
    private ObjectIndexes _marked = new();
    private ObjectIndexes _lookedAt = new(); // blocks of the map that were read
    private Task<ResultCode> _round = Task.FromResult(ResultCode.Ok);
    private ulong _mark = 1;

    /// <summary>Takes over which snapshot is the newest: objects have to be marked anew after one was taken.</summary>
    public void Know(ulong newestSnapshot)
    {
        if (newestSnapshot + 1 != _mark)
        {
            _mark = newestSnapshot + 1;
            _marked = new ObjectIndexes();
            _lookedAt = new ObjectIndexes();
        }
    }

    /// <summary>Whether an object may be changed now.</summary>
    public bool Covers(long index) => _marked.Contains(index);

    /// <summary>An object is going to be marked: together with others that takes one operation.</summary>
    public void Want(long index) => _wanted.Add(index);

    /// <summary>Marks an object, and others that are wanted.</summary>
    /// <param name="index">The object.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Ok if it may be changed, as long as <see cref="Covers"/> says so.</returns>
    public async ValueTask<ResultCode> MarkAsync(long index, CancellationToken cancellation)
    {
        ulong mark = _mark;
        while (!Covers(index) && mark == _mark)
        {
            Want(index);
            if (_round.IsCompleted)
            {
                _round = MarkWantedAsync();
            }

            ResultCode result = await _round.WaitAsync(cancellation);
            if (result != ResultCode.Ok)
            {
                return result;
            }
        }

        return ResultCode.Ok;
    }

    private async Task<ResultCode> MarkWantedAsync()
    {
        (ulong mark, ObjectIndexes marked, ObjectIndexes lookedAt) = (_mark, _marked, _lookedAt);
        long[] indexes = TakeWanted();
        long[] blocks =
        [
            .. indexes
                .Select(index => index / ObjectMap.MarksPerBlock)
                .Distinct()
                .Where(one => !lookedAt.Contains(one)),
        ];
        if (blocks.Length > 0)
        {
            ResultCode read = await LookAsync(blocks, mark, marked);
            if (read != ResultCode.Ok)
            {
                return read;
            }

            Array.ForEach(blocks, lookedAt.Add);
        }

        indexes = [.. indexes.Where(index => !marked.Contains(index))];
        ulong newest = mark;
        while (indexes.Length > 0)
        {
            using OperationResult result = await ExecuteAsync(Make(indexes, mark, newest));
            if (result.Result == ResultCode.Ok)
            {
                Array.ForEach(indexes, marked.Add);
                break;
            }

            if (result.Result != ResultCode.GuardFailed)
            {
                return result.Result;
            }

            newest = await ReadNewestAsync();
            if (newest > mark)
            {
                // Somebody knows of a snapshot that we do not. If the header has no newer one, the map is damaged.
                return await volume.TryLookAgainAsync() && volume.Info.Snapshots.Newest >= mark
                    ? ResultCode.Ok
                    : ResultCode.IoError;
            }
        }

        return ResultCode.Ok;
    }

    private long[] TakeWanted()
    {
        long[] indexes = [.. _wanted.Take(MostAtOnce)];
        _wanted.ExceptWith(indexes);
        return [.. indexes.Where(index => !_marked.Contains(index))];
    }

    // What is marked already, perhaps by somebody else.
    private async ValueTask<ResultCode> LookAsync(long[] blocks, ulong mark, ObjectIndexes marked)
    {
        var operation = new ObjectOperation();
        foreach (long block in blocks)
        {
            operation.Add(OperationCode.Read, block * ObjectMap.BlockSize, ObjectMap.BlockSize);
        }

        using OperationResult result = await ExecuteAsync(operation);
        for (int i = 0; i < blocks.Length && result.Result == ResultCode.Ok; i++)
        {
            ObjectMap.Collect(result.DataOf(i).Span, blocks[i] * ObjectMap.MarksPerBlock, mark - 1, marked);
        }

        // Marks that are lost are written again.
        return result.Result is ResultCode.NotFound or ResultCode.IoError ? ResultCode.Ok : result.Result;
    }

    private static ObjectOperation Make(long[] indexes, ulong mark, ulong newest)
    {
        var operation = new ObjectOperation();
        operation.AddAttribute(OperationCode.CompareAttribute, NewestAttribute, newest == 0 ? [] : Encode(newest));
        if (newest != mark)
        {
            operation.AddAttribute(OperationCode.SetAttribute, NewestAttribute, Encode(mark));
        }

        for (int first = 0, next; first < indexes.Length; first = next)
        {
            next = first + 1;
            while (next < indexes.Length && indexes[next] == indexes[next - 1] + 1)
            {
                next++;
            }

            var marks = new byte[(next - first) * sizeof(ulong)];
            for (int at = 0; at < marks.Length; at += sizeof(ulong))
            {
                BinaryPrimitives.WriteUInt64LittleEndian(marks.AsSpan(at), mark);
            }

            operation.AddData(OperationCode.Write, indexes[first] * sizeof(ulong), marks);
        }

        return operation;
    }

    // A value that no writer stores counts as larger than every mark.
    private async ValueTask<ulong> ReadNewestAsync()
    {
        using OperationResult result = await ExecuteAsync(
            new ObjectOperation().AddAttribute(OperationCode.GetAttribute, NewestAttribute)
        );
        return !result.IsOk ? 0
            : result.InlineOf(0) is { Length: sizeof(ulong) } value && value.ContainsAnyExcept((byte)0)
                ? BinaryPrimitives.ReadUInt64LittleEndian(value)
            : ulong.MaxValue;
    }

    private static byte[] Encode(ulong mark)
    {
        var value = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(value, mark);
        return value;
    }

    private async ValueTask<OperationResult> ExecuteAsync(ObjectOperation operation)
    {
        try
        {
            while (true)
            {
                OperationContext context = volume.ContextOfMap;
                OperationResult result = await client.ExecuteAsync(
                    volume.Info.PoolId,
                    ObjectMap.NameOf(volume.Info.Id),
                    operation,
                    context,
                    default
                );
                if (result.Result != ResultCode.StaleSnapshots)
                {
                    return result;
                }

                result.Dispose();
                await volume.LearnAsync(context.Snapshots!.Barrier);
            }
        }
        finally
        {
            operation.Clear();
        }
    }
}
