using System.Buffers.Binary;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Writes an arriving copy. It repeats the object's history: the oldest clone, then for each later version only what
/// has changed. So the copy shares blocks with its clones as the source does, whatever the two tiers' redundancy, and
/// backups stay incremental. The source's checksums travel with the data.
/// </summary>
/// <param name="at">The object.</param>
/// <param name="source">Where it lives.</param>
/// <param name="target">The arriving copy.</param>
/// <param name="pieceBytes">The most data of one read or write; a multiple of 4 KiB. Pieces go one at a time, so a
/// client waits behind one of them at most.</param>
internal sealed class ObjectCopy(TierObject at, ObjectPlace source, ObjectPlace target, int pieceBytes)
{
    private const int MostAttributeBytes = 1 << 20;
    private const int MostSteps = 256;
    private const int OmapPage = 1024;

    private Dictionary<string, byte[]> _attributes = [];
    private long? _size; // of the target's live object; null while it has none

    /// <summary>Bytes of data that were written.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether the version that was copied last has an omap, which every round copies whole.</summary>
    public bool HasOmap { get; private set; }

    /// <summary>Copies the clones and the live object. Writes that come meanwhile may be copied in part.</summary>
    public async Task CopyAllAsync(ObjectOutline outline)
    {
        ulong? before = null;
        foreach (SnapClone clone in outline.Set.Clones)
        {
            await CopyVersionAsync(clone.Id, clone.Size, await ListChangesAsync(clone.Id, before, clone.Size));
            await KeepCloneAsync(clone.Id, clone.Snapshots);
            before = clone.Id;
        }

        if (outline.Set.Sequence > (before ?? 0))
        {
            await KeepCloneAsync(outline.Set.Sequence, []);
        }

        if (!outline.Set.IsTombstone)
        {
            await CopyVersionAsync(null, outline.Size, await ListChangesAsync(null, before, outline.Size));
        }
        else if (_size is not null)
        {
            await WriteAsync(new ObjectOperation().Add(OperationCode.Remove));
            _size = null;
        }
    }

    /// <summary>Copies what was written to the live object since the last round.</summary>
    public Task CatchUpAsync(ObjectOutline outline) =>
        outline.Set.IsTombstone
            ? Task.CompletedTask
            : CopyVersionAsync(null, outline.Size, outline.Written ?? [TouchedRange.Everything]);

    /// <summary>Whether a copy has the sizes of an original. It lacks the clones whose snapshots were
    /// removed.</summary>
    public static bool Matches(ObjectOutline copy, ObjectOutline original) =>
        (copy.Size, copy.Set.IsTombstone, copy.Set.Sequence)
            == (original.Size, original.Set.IsTombstone, original.Set.Sequence)
        && copy.Set.Clones.All(clone => original.Set.Clones.Any(one => (one.Id, one.Size) == (clone.Id, clone.Size)));

    private async Task<List<TouchedRange>> ListChangesAsync(ulong? clone, ulong? before, long size)
    {
        if (before is not { } since)
        {
            return [TouchedRange.Everything];
        }

        byte[] key = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(key, since);
        using OperationResult result = await ReadAsync(
            new ObjectOperation().Add(OperationCode.ListChanges, 0, size, key),
            clone
        );
        return RangesOf(result, 0).ConvertAll(range => new TouchedRange(range.Offset, range.Offset + range.Length));
    }

    private async Task CopyVersionAsync(ulong? clone, long size, List<TouchedRange> changes)
    {
        (List<DataExtent> extents, Dictionary<string, byte[]> attributes, OmapPage omap) = await DescribeAsync(
            clone,
            size
        );
        long old = Math.Min(_size ?? 0, size);
        await CopyMetadataAsync(size, attributes);
        await CopyOmapAsync(clone, omap);
        List<DataExtent> changed = ExtentLists.BlocksOf(changes, size);
        List<DataExtent> holes = ExtentLists.Subtract(changed, extents);
        List<DataExtent> data = ExtentLists.Subtract(changed, holes);
        foreach (
            DataExtent[] some in holes
                .Where(hole => hole.Offset < old)
                .GroupBy(hole => hole.Offset / pieceBytes)
                .SelectMany(piece => piece.Chunk(MostSteps))
        )
        {
            var zeroing = new ObjectOperation();
            Array.ForEach(some, hole => zeroing.Add(OperationCode.Zero, hole.Offset, hole.Length));
            await WriteAsync(zeroing);
        }

        // Pieces begin at multiples of their length, so that an erasure-coded target gets whole stripes.
        while (data.Count > 0)
        {
            long end = ((data[0].Offset / pieceBytes) + 1) * pieceBytes;
            await CopyPieceAsync(clone, ExtentLists.TakeBefore(data, end, MostSteps));
        }
    }

    private async Task<(List<DataExtent>, Dictionary<string, byte[]>, OmapPage)> DescribeAsync(ulong? clone, long size)
    {
        ObjectOperation question = new ObjectOperation()
            .Add(OperationCode.ListExtents, 0, size)
            .Add(OperationCode.GetAttributes)
            .Add(OperationCode.ListOmap, 0, OmapPage);
        using OperationResult all = await at.RunAsync(source, question, ResultCode.TooLarge, clone);
        if (all.IsOk)
        {
            return (RangesOf(all, 0), all.AttributesOf(1), all.OmapOf(2));
        }

        // Each of the three may fill an answer alone.
        using OperationResult extents = await ReadAsync(question.Add(OperationCode.ListExtents, 0, size), clone);
        using OperationResult attributes = await ReadAsync(question.Add(OperationCode.GetAttributes), clone);
        using OperationResult omap = await ReadAsync(question.Add(OperationCode.ListOmap, 0, OmapPage), clone);
        return (RangesOf(extents, 0), attributes.AttributesOf(0), omap.OmapOf(0));
    }

    private async Task CopyPieceAsync(ulong? clone, List<DataExtent> piece)
    {
        (ObjectOperation read, ObjectOperation write) = (new(), new());
        piece.ForEach(range => read.Add(OperationCode.Read, range.Offset, range.Length));

        if (clone is not null)
        {
            // This very read may find a block destroyed, and wait until it is given up. It would then bring zeroes,
            // which the attributes that were copied before do not call lost. No later round looks at clones.
            string lost = LostRanges.Attribute[MetadataReads.UserPrefix.Length..];
            read.AddAttribute(OperationCode.CompareAttribute, lost, _attributes.GetValueOrDefault(lost));
        }

        // A read comes back short if the object has been cut since; the next round learns of that.
        using (OperationResult result = await ReadAsync(read, clone))
        {
            foreach ((int step, DataExtent range) in piece.Index())
            {
                write.AddData(OperationCode.Write, range.Offset, result.DataOf(step));
            }
        }

        Bytes += write.DataLength;
        await WriteAsync(write);
    }

    private async Task CopyMetadataAsync(long size, Dictionary<string, byte[]> attributes)
    {
        var write = new ObjectOperation();
        if (_size != size)
        {
            write.Add(OperationCode.Truncate, size);
        }

        if (HasOmap)
        {
            write.Add(OperationCode.ClearOmap);
        }

        // What frees room goes first, so that the attributes are within their limit after each write.
        foreach (string name in _attributes.Keys.Union(attributes.Keys).OrderBy(GrowthOf))
        {
            byte[]? value = attributes.GetValueOrDefault(name);
            if (value is not null && _attributes.TryGetValue(name, out byte[]? known) && known.SequenceEqual(value))
            {
                continue;
            }

            // One attribute may fill a message alone.
            int bytes = Encoding.UTF8.GetByteCount(name) + (value?.Length ?? 0);
            if (write.Count >= MostSteps || write.EncodedSteps.Length + bytes > MostAttributeBytes)
            {
                await WriteAsync(write);
            }

            write.AddAttribute(value is null ? OperationCode.RemoveAttribute : OperationCode.SetAttribute, name, value);
        }

        await WriteAsync(write);
        (_size, _attributes) = (size, attributes);

        int GrowthOf(string name) =>
            (attributes.GetValueOrDefault(name)?.Length ?? -1) - (_attributes.GetValueOrDefault(name)?.Length ?? -1);
    }

    private async Task CopyOmapAsync(ulong? clone, OmapPage page)
    {
        HasOmap = page.Entries.Count > 0;
        while (true)
        {
            var write = new ObjectOperation();
            foreach ((byte[] key, byte[] value) in page.Entries)
            {
                write.Add(OperationCode.SetOmap, key: key, value: value);
            }

            await WriteAsync(write);
            if (!page.More)
            {
                return;
            }

            using OperationResult result = await ReadAsync(
                new ObjectOperation().Add(OperationCode.ListOmap, 0, OmapPage, page.NextKey()),
                clone
            );
            page = result.OmapOf(0);
        }
    }

    private Task KeepCloneAsync(ulong id, ulong[] snapshots)
    {
        byte[] packed = new byte[snapshots.Length * sizeof(ulong)];
        foreach ((int index, ulong snapshot) in snapshots.Index())
        {
            BinaryPrimitives.WriteUInt64LittleEndian(packed.AsSpan(index * sizeof(ulong)), snapshot);
        }

        return WriteAsync(new ObjectOperation().Add(OperationCode.KeepClone, (long)id, value: packed));
    }

    private static List<DataExtent> RangesOf(OperationResult result, int step)
    {
        var extents = new List<Client.ObjectExtent>();
        result.ExtentsOf(step, extents);
        return extents.ConvertAll(extent => new DataExtent(extent.Offset, extent.Length));
    }

    private Task<OperationResult> ReadAsync(ObjectOperation read, ulong? clone) =>
        at.RunAsync(source, read, clone: clone);

    private async Task WriteAsync(ObjectOperation write)
    {
        if (write.Count > 0)
        {
            (await at.RunAsync(target, write)).Dispose();
        }
    }
}
