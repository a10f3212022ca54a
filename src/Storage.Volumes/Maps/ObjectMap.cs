using System.Buffers.Binary;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>How far a volume's object map can be relied on. Part of the header's features: builds that do not know of
/// the map must not write to the volume.</summary>
internal enum ObjectMapState
{
    /// <summary>There is none: the volume was made by an older release, or is too large for one.</summary>
    None,

    /// <summary>Writers mark what they change, but what was there before is not marked yet.</summary>
    Growing,

    /// <summary>It names every object that may exist.</summary>
    Whole,
}

/// <summary>Reads volumes' object maps, which <see cref="ObjectMarks"/> describes.</summary>
public static class ObjectMap
{
    internal const int BlockSize = 4096;
    internal const int MarksPerBlock = BlockSize / sizeof(ulong);

    /// <summary>Data objects of the largest volume that has a map: 512 TiB by default.</summary>
    internal const long MostObjects = (1L << 30) / sizeof(ulong);

    private const int LongestRead = 1 << 20;
    private const int ReadsUnderWay = 8;

    /// <summary>The name of the object that holds a volume's map.</summary>
    public static string NameOf(string volumeId) => Cluster.VolumeObjects.MapPrefix + volumeId;

    /// <summary>The size of a volume or of one of its snapshots, whichever is largest.</summary>
    internal static long LargestSizeOf(VolumeInfo volume) =>
        volume.Snapshots.All.Select(snapshot => snapshot.Size).Append(volume.Size).Max();

    /// <summary>How many data objects that size takes.</summary>
    internal static long CountObjects(VolumeInfo volume) =>
        (LargestSizeOf(volume) + volume.ObjectSize - 1) / volume.ObjectSize;

    /// <summary>Finds the data objects that may exist, or may have changed.</summary>
    /// <param name="client">The client.</param>
    /// <param name="volume">The volume, whose map is whole.</param>
    /// <param name="first">The first object of interest.</param>
    /// <param name="end">Where interest ends; not part of it.</param>
    /// <param name="since">Only those that may have changed after this snapshot; 0 for all.</param>
    /// <param name="context">The barrier up to which the volume's header is known.</param>
    /// <param name="into">Takes the objects if the outcome is Ok.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome.</returns>
    internal static async ValueTask<ResultCode> ReadAsync(
        IObjectClient client,
        VolumeInfo volume,
        long first,
        long end,
        ulong since,
        OperationContext context,
        ObjectIndexes into,
        CancellationToken cancellation = default
    )
    {
        long from = first * sizeof(ulong),
            to = Math.Min(end, MostObjects) * sizeof(ulong);
        var ranges = new List<ObjectExtent> { new(from, to - from) };
        ResultCode outcome = ResultCode.Ok;
        if (to - from > LongestRead)
        {
            ranges.Clear();
            using OperationResult result = await ExecuteAsync(OperationCode.ListExtents, new(from, to - from));
            outcome = result.Result;
            if (result.IsOk)
            {
                result.ExtentsOf(0, ranges);
            }
        }

        var reads = new Queue<(long Offset, Task<OperationResult> Result)>();
        foreach (ObjectExtent range in ranges)
        {
            long last = Math.Min(range.Offset + range.Length, to);
            for (long at = range.Offset; at < last; at += LongestRead)
            {
                var piece = new ObjectExtent(at, Math.Min(LongestRead, last - at));
                reads.Enqueue((at, ExecuteAsync(OperationCode.Read, piece).AsTask()));
                if (reads.Count == ReadsUnderWay)
                {
                    await TakeAsync();
                }
            }
        }

        while (reads.Count > 0)
        {
            await TakeAsync();
        }

        return outcome == ResultCode.NotFound ? ResultCode.Ok : outcome; // nothing was ever written

        ValueTask<OperationResult> ExecuteAsync(OperationCode code, ObjectExtent range) =>
            client.ExecuteAsync(
                volume.PoolId,
                NameOf(volume.Id),
                new ObjectOperation().Add(code, range.Offset, range.Length),
                context,
                cancellation
            );

        async ValueTask TakeAsync()
        {
            (long offset, Task<OperationResult> reading) = reads.Dequeue();
            using OperationResult result = await reading;
            if (result.Result == ResultCode.IoError)
            {
                // Marks are lost. The map may list too many objects, but never too few.
                long last = Math.Min(Math.Min(offset + LongestRead, to) / sizeof(ulong), CountObjects(volume));
                for (long index = offset / sizeof(ulong); index < last; index++)
                {
                    into.Add(index);
                }

                return;
            }

            outcome = result.IsOk ? outcome : result.Result;
            if (result.IsOk)
            {
                Collect(result.DataOf(0).Span, offset / sizeof(ulong), since, into);
            }
        }
    }

    /// <summary>Takes the objects out of a piece of the map that may have changed after a snapshot.</summary>
    /// <param name="marks">The piece.</param>
    /// <param name="first">Its first object.</param>
    /// <param name="since">The snapshot; 0 for all that may exist.</param>
    /// <param name="into">Takes the objects.</param>
    internal static void Collect(ReadOnlySpan<byte> marks, long first, ulong since, ObjectIndexes into)
    {
        for (; marks.Length >= sizeof(ulong); marks = marks[sizeof(ulong)..], first++)
        {
            if (BinaryPrimitives.ReadUInt64LittleEndian(marks) > since)
            {
                into.Add(first);
            }
        }
    }
}
