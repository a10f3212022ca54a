using System.Buffers.Binary;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

// Requests on a clone. A data object has only the 4 KiB blocks that were written to; the parent shows the others. So a
// write that begins or ends within a block brings the rest of that block along.
internal sealed partial class VolumeRequest
{
    private void StartPartOfClone(ObjectPart part, long index, ParentImage parent)
    {
        long within = part.Offset & (volume.Info.ObjectSize - 1);
        if (Kind == RequestKind.Extents && _since != 0)
        {
            AddSteps(part, within, default); // the parent does not change
        }
        else if (!IsWrite)
        {
            part.IsOfClone = true;
            part.Operation.Add(OperationCode.GetAttributes);
            AddSteps(part, within, default);
        }
        else if (Kind is RequestKind.Zero or RequestKind.Discard && part.Length == volume.Info.ObjectSize)
        {
            // An empty object that owns all: without it the parent would show.
            part.Operation.Add(OperationCode.Truncate)
                .AddAttribute(OperationCode.RemoveAttribute, OwnBlocks.Attribute);
        }
        else if (HasEdge(part.Offset, parent) || HasEdge(part.Offset + part.Length, parent))
        {
            volume.Failures.Watch(FillEdgesAsync(part, index, parent)); // whatever becomes of it, the request is told
            return;
        }
        else
        {
            AddOwnSteps(part, within);
        }

        Send(part, index);
    }

    private void AddChanges(ObjectPart part, long within)
    {
        Span<byte> since = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(since, _since);
        ReadOnlySpan<byte> ofClone = volume.ParentAt(part.Offset) is null ? [] : [1];
        part.Operation.Add(OperationCode.ListChanges, within, part.Length, since, ofClone);
    }

    // Whether a block is cut there of which the parent shows something.
    private static bool HasEdge(long offset, ParentImage parent) =>
        offset % Block != 0 && offset / Block * Block < parent.Size;

    private void AddOwnSteps(ObjectPart part, long within)
    {
        part.Operation.Add(OperationCode.Own, within, part.Length);
        AddSteps(part, within, OperationCode.Zero);
    }

    private async Task FillEdgesAsync(ObjectPart part, long index, ParentImage parent)
    {
        ResultCode result;
        Exception? failure = null;
        try
        {
            result = await AddEdgesAsync(part, parent);
            while (result == ResultCode.IoError && await volume.HasOtherParentAsync(parent))
            {
                part.Operation.Clear();
                if (volume.ParentAt(part.Offset) is not { } next)
                {
                    result = ResultCode.Ok; // it was flattened meanwhile: the object has the whole blocks
                    break;
                }

                parent = next;
                result = await AddEdgesAsync(part, parent);
            }
        }
        catch (ObjectOperationException e)
        {
            result = e.Result;
        }
#pragma warning disable CA1031 // the caller of the request is the one to be told
        catch (Exception e)
        {
            result = ResultCode.IoError;
            failure = e;
        }
#pragma warning restore CA1031

        if (result == ResultCode.Ok && failure is null)
        {
            AddOwnSteps(part, part.Offset & (volume.Info.ObjectSize - 1));
            Send(part, index);
        }
        else
        {
            OnPartCompleted(part, result, failure);
        }
    }

    // The blocks in which the part begins and ends, as the parent has them: they count only where the object does not
    // own them yet.
    private async ValueTask<ResultCode> AddEdgesAsync(ObjectPart part, ParentImage parent)
    {
        long first = part.Offset / Block * Block,
            last = (part.Offset + part.Length) / Block * Block;
        ResultCode result = ResultCode.Ok;
        if (HasEdge(part.Offset, parent))
        {
            result = await AddEdgeAsync(part, parent, first);
        }

        if (
            result == ResultCode.Ok
            && HasEdge(part.Offset + part.Length, parent)
            && (last != first || part.Offset % Block == 0)
        )
        {
            result = await AddEdgeAsync(part, parent, last);
        }

        return result;
    }

    private async ValueTask<ResultCode> AddEdgeAsync(ObjectPart part, ParentImage parent, long block)
    {
        int length = (int)Math.Min(Block, parent.Size - block);
        var read = new VolumeRead();
        ResultCode result = await parent.ReadAsync(block, length, read, Use, _cancellation);
        if (result == ResultCode.Ok)
        {
            var content = new byte[length];
            read.CopyTo(content);
            part.Operation.AddData(OperationCode.Fill, block & (volume.Info.ObjectSize - 1), content);
        }
        else if (result == ResultCode.IoError)
        {
            // The parent has lost the block, which does not matter if the clone has written it since.
            InheritedBlocks inherited = await InheritedBlocks.ReadAsync(volume, block, _cancellation);
            result = inherited.Within(block, block + length).Any() ? result : ResultCode.Ok;
        }

        read.Clear();
        return result;
    }
}
