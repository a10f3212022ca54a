using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>The blocks of one data object that a clone still takes from its parent. Usually the parent is read without
/// asking for them. They matter when it has lost bytes, which harm only a clone that has not written them.</summary>
/// <param name="Start">Where the object begins in the volume.</param>
/// <param name="Own">Its <see cref="OwnBlocks"/>; null if it owns all.</param>
internal sealed record InheritedBlocks(long Start, byte[]? Own)
{
    /// <summary>Asks the object in which an offset lies.</summary>
    public static async ValueTask<InheritedBlocks> ReadAsync(Volume clone, long offset, CancellationToken cancellation)
    {
        long start = offset & ~(clone.Info.ObjectSize - 1);
        using OperationResult result = await clone.ReadObjectAsync(
            offset,
            new ObjectOperation().Add(OperationCode.GetAttributes),
            cancellation
        );
        if (result.Result == ResultCode.NotFound)
        {
            return new InheritedBlocks(start, []);
        }

        ObjectCalls.ThrowUnless(result.IsOk, result.Result, $"read volume {clone.Info.Name} at {offset}");
        return new InheritedBlocks(start, result.AttributesOf(0).GetValueOrDefault(OwnBlocks.Attribute));
    }

    /// <summary>The inherited parts of a range of the volume that lies in this object.</summary>
    public IEnumerable<VolumeExtent> Within(long from, long to)
    {
        long end = (to - Start + OwnBlocks.BlockSize - 1) / OwnBlocks.BlockSize;
        for (long at = from, next; Own is not null && at < to; at = next)
        {
            long block = (at - Start) / OwnBlocks.BlockSize;
            next = Math.Min(to, Start + (OwnBlocks.EndOfRun(Own, block, end) * OwnBlocks.BlockSize));
            if (!OwnBlocks.Contains(Own, block))
            {
                yield return new VolumeExtent(at, next - at, true);
            }
        }
    }
}
