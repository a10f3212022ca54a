using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

// Reads of a clone's data objects: what an object does not own comes from the clone's parent.
internal sealed partial class ObjectPart
{
    private ParentImage? _parent; // as of the last sending
    private byte[]? _own; // OwnBlocks of the object; null if it owns all that is read

    /// <summary>It reads an object that may not own all of its blocks: the first step asks which.</summary>
    public bool IsOfClone { get; set; }

    /// <summary>What a read brought from the object and the parent together; null if the object had all.</summary>
    public VolumeRead? Composed { get; private set; }

    private long ObjectStart => Offset & ~(_request!.Volume.Info.ObjectSize - 1);

    private void ClearParent()
    {
        Composed?.Clear();
        Composed = null;
        _parent = null;
        _own = null;
        IsOfClone = false;
    }

    private int TakeOwn(ReadOnlySpan<byte> attributes)
    {
        _own = null;
        var reader = new WireReader(attributes);
        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            bool isOwn = reader.ReadBytes().SequenceEqual("own"u8);
            ReadOnlySpan<byte> value = reader.ReadBytes();
            if (isOwn && LacksBlocks(value))
            {
                _own = value.ToArray();
            }
        }

        return 1;
    }

    // Whether the parent shows a part of what is read.
    private bool LacksBlocks(ReadOnlySpan<byte> own)
    {
        long end = Math.Min(Offset + Length, _parent?.Size ?? 0);
        long first = (Offset - ObjectStart) / OwnBlocks.BlockSize;
        long last = (end - ObjectStart + OwnBlocks.BlockSize - 1) / OwnBlocks.BlockSize;
        return Offset < end && !(OwnBlocks.Contains(own, first) && OwnBlocks.EndOfRun(own, first, last) == last);
    }

    private bool NeedsParent(ResultCode result)
    {
        if (IsOfClone && result == ResultCode.NotFound)
        {
            _own = [];
            return Offset < _parent!.Size;
        }

        return IsOfClone && result == ResultCode.Ok && _own is not null;
    }

    // The stretch from the first byte that the parent shows to the last.
    private (long From, long Length) FindShown()
    {
        long from = -1,
            to = -1;
        foreach ((long start, long end, bool isOwn) in Runs())
        {
            if (!isOwn)
            {
                from = from < 0 ? start : from;
                to = end;
            }
        }

        return (from, to - from);
    }

    // The part's runs of bytes, alternately of the object and of the parent; offsets in the volume.
    private IEnumerable<(long Start, long End, bool IsOwn)> Runs()
    {
        long first = ObjectStart;
        long end = Offset + Length;
        long shownTo = _own is null ? 0 : Math.Min(end, _parent!.Size);
        long at = Offset;
        while (at < shownTo)
        {
            long block = (at - first) / OwnBlocks.BlockSize;
            long last = (shownTo - first + OwnBlocks.BlockSize - 1) / OwnBlocks.BlockSize;
            long next = first + (OwnBlocks.EndOfRun(_own, block, last) * OwnBlocks.BlockSize);
            yield return (at, Math.Min(next, shownTo), OwnBlocks.Contains(_own, block));
            at = Math.Min(next, shownTo);
        }

        if (at < end)
        {
            yield return (at, end, true);
        }
    }

    /// <summary>Answers block status of objects that do not exist.</summary>
    public void CompleteFromParent(VolumeRequest request, ParentImage parent)
    {
        _request = request;
        _parent = parent;
        _own = [];
        request.Volume.Failures.Watch(CompleteFromParentAsync(parent)); // whatever becomes of it, the request is told
    }

    private async Task CompleteFromParentAsync(ParentImage parent)
    {
        ResultCode result;
        Exception? failure = null;
        try
        {
            result = await (_request!.Kind == RequestKind.Read ? ReadParentAsync(parent) : ListParentAsync(parent));
            if (result == ResultCode.IoError && await _request.Volume.HasOtherParentAsync(parent))
            {
                // It was flattened meanwhile: the object has all that it needs.
                Data.Buffer?.Release();
                Data = default;
                Extents.Clear();
                if (Operation.Count > 0)
                {
                    _request.Volume.Send(this);
                    return;
                }

                // Of several objects that did not exist when this was asked: there may be data everywhere.
                Extents.Add(new ObjectExtent(Offset - ObjectStart, Length));
                result = ResultCode.Ok;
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

        End(result, failure);
    }

    private async ValueTask<ResultCode> ReadParentAsync(ParentImage parent)
    {
        (long from, long length) = FindShown();
        var shown = new VolumeRead();
        ResultCode result = await parent.ReadAsync(from, (int)length, shown, _request!.Use, Cancellation);
        if (result == ResultCode.Ok)
        {
            Composed = new VolumeRead();
            foreach ((long start, long end, bool isOwn) in Runs())
            {
                if (isOwn)
                {
                    Composed.AddShared(Data, (int)(start - Offset), (int)(end - start));
                }
                else
                {
                    Composed.AddPart(shown, (int)(start - from), (int)(end - start));
                }
            }
        }

        shown.Clear();
        return result == ResultCode.IoError && Runs().Count(run => !run.IsOwn) > 1
            ? await ReadEachRunAsync(parent)
            : result;
    }

    // What the parent has lost may lie between its runs, where the clone has written.
    private async ValueTask<ResultCode> ReadEachRunAsync(ParentImage parent)
    {
        Composed = new VolumeRead();
        var shown = new VolumeRead();
        foreach ((long start, long end, bool isOwn) in Runs())
        {
            if (isOwn)
            {
                Composed.AddShared(Data, (int)(start - Offset), (int)(end - start));
                continue;
            }

            ResultCode result = await parent.ReadAsync(start, (int)(end - start), shown, _request!.Use, Cancellation);
            Composed.TakeOver(shown);
            if (result != ResultCode.Ok)
            {
                Composed.Clear();
                Composed = null;
                return result;
            }
        }

        return ResultCode.Ok;
    }

    private async ValueTask<ResultCode> ListParentAsync(ParentImage parent)
    {
        (long from, long length) = FindShown();
        var shown = new List<VolumeExtent>();
        ResultCode result = await parent.ListExtentsAsync(from, length, shown, Cancellation);
        if (result != ResultCode.Ok)
        {
            return result;
        }

        long first = ObjectStart;
        foreach ((long start, long end, bool isOwn) in Runs())
        {
            foreach (VolumeExtent extent in isOwn ? [] : shown)
            {
                long low = Math.Max(start, extent.Offset),
                    high = Math.Min(end, extent.Offset + extent.Length);
                if (extent.IsAllocated && low < high)
                {
                    Extents.Add(new ObjectExtent(low - first, high - low));
                }
            }
        }

        Extents.Sort((one, other) => one.Offset.CompareTo(other.Offset));
        return ResultCode.Ok;
    }
}
