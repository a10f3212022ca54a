using System.Numerics;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Copies blocks from the disk into the read cache. No client waits for that. Loop only.
/// </summary>
/// <remarks>
/// A fill may read blocks that the store is writing, and then gets their old bytes, their new ones or a mixture. Each
/// write invalidates its blocks when it completes. If the fill is still under way then, it will not mark them as valid.
/// If it has ended, the write takes the marks away before the store learns that it may read these blocks.
/// </remarks>
/// <param name="disk">The data device.</param>
/// <param name="flash">The cache's device.</param>
/// <param name="pool">Memory for the copies.</param>
/// <param name="index">What the cache holds.</param>
/// <param name="admission">Decides what is copied.</param>
/// <param name="space">Says which slots may be used, and counts errors.</param>
internal sealed class ReadCacheFills(
    IBlockDevice disk,
    IBlockDevice flash,
    BufferPool pool,
    ReadCacheIndex index,
    ReadCacheAdmission admission,
    ReadCacheSpace space
)
{
    private const int MostAtOnce = 16;
    private readonly List<Fill> _running = new(MostAtOnce);
    private readonly Stack<Fill> _spare = new(MostAtOnce);

    /// <summary>Bytes written to the cache's device.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>Copies a whole line, if it is hot enough and the cache has less than half of it.</summary>
    public void ConsiderLine(uint line)
    {
        var whole = new LinePart(line, 0, CacheLine.Bytes);
        int slot = index.Find(line);
        if (
            whole.Offset + whole.Bytes <= disk.Length
            && MayFill(slot)
            && (slot < 0 || !IsMostlyValid(slot))
            && admission.TryAdmit(line, ref slot)
        )
        {
            index.SetValid(slot, 0);
            space.ReportUse();
            Fill fill = Begin(slot, whole);
            disk.Read(whole.Offset, fill.Copy, fill);
        }
    }

    /// <summary>Takes blocks that writes have invalidated back into a cached line, from a client's read of the
    /// disk.</summary>
    /// <param name="part">Blocks that the read brings.</param>
    /// <param name="source">Where it puts them.</param>
    /// <param name="readBytes">The length of the whole read.</param>
    /// <param name="reader">Waits for the read.</param>
    /// <returns>The completion for that read; <paramref name="reader"/> itself if nothing is copied.</returns>
    public BlockCompletion Refresh(LinePart part, BufferSegment source, int readBytes, BlockCompletion reader)
    {
        int slot = index.Find(part.Line);
        if (
            slot < 0
            || (part.Mask & ~index[slot].Valid) == 0
            || !IsMostlyValid(slot)
            || !MayFill(slot)
            || !admission.TrySpend(part.Bytes)
        )
        {
            return reader;
        }

        index.SetValid(slot, index[slot].Valid & ~part.Mask);
        Fill fill = Begin(slot, part);
        (fill.Source, fill.Reader, fill.ReadBytes) = (source, reader, readBytes);
        return fill;
    }

    /// <summary>Blocks of the disk have other content now.</summary>
    public void Invalidate(LinePart part)
    {
        if (index.Find(part.Line) is >= 0 and int slot)
        {
            index.SetValid(slot, index[slot].Valid & ~part.Mask);
            FindFill(slot)?.Unchanged &= ~part.Mask;
        }
    }

    private bool IsMostlyValid(int slot) => BitOperations.PopCount(index[slot].Valid) >= CacheLine.Blocks / 2;

    // One fill of a slot at a time: of two writes to one place, the older could reach the device last.
    private bool MayFill(int slot) => _running.Count < MostAtOnce && slot < space.Capacity && FindFill(slot) is null;

    private Fill? FindFill(int slot)
    {
        foreach (Fill fill in _running)
        {
            if (fill.Slot == slot)
            {
                return fill;
            }
        }

        return null;
    }

    private Fill Begin(int slot, LinePart part)
    {
        Fill fill = _spare.TryPop(out Fill? spare) ? spare : new Fill(this);
        (fill.Slot, fill.Part, fill.Unchanged, fill.IsWriting) = (slot, part, part.Mask, false);
        (fill.Copy, fill.ReadBytes) = (pool.Rent(part.Bytes).Slice(0, part.Bytes), part.Bytes);
        index[slot].Users++;
        _running.Add(fill);
        return fill;
    }

    private void OnRead(Fill fill, int result)
    {
        (BufferSegment source, BlockCompletion? reader) = (fill.Source, fill.Reader);
        (fill.Source, fill.Reader) = (default, null);

        // An error of the disk is not the cache's to report: a client or a scrub that needs these blocks meets it.
        if (result != fill.ReadBytes || fill.Slot >= space.Capacity)
        {
            End(fill);
        }
        else
        {
            source.Span.CopyTo(fill.Copy.Span);
            fill.IsWriting = true;
            WrittenBytes += fill.Part.Bytes;
            flash.Write(fill.Part.OffsetInSlot(fill.Slot), fill.Copy, durable: false, fill);
        }

        reader?.OnDone(result);
    }

    private void OnWritten(Fill fill, int result)
    {
        bool isWritten = result == fill.Part.Bytes;
        index.SetValid(fill.Slot, isWritten ? index[fill.Slot].Valid | fill.Unchanged : 0);
        End(fill);
        if (!isWritten)
        {
            space.CountError();
        }
    }

    private void End(Fill fill)
    {
        index[fill.Slot].Users--;
        fill.Copy.Buffer!.Release();
        fill.Copy = default;
        _running.Remove(fill);
        _spare.Push(fill);
    }

    /// <summary>One read of the disk, and then one write to a slot. Pooled.</summary>
    private sealed class Fill(ReadCacheFills owner) : BlockCompletion
    {
        public int Slot { get; set; }

        public LinePart Part { get; set; }

        /// <summary>A bit for each block of the part that no write has changed since the fill began.</summary>
        public ulong Unchanged { get; set; }

        public BufferSegment Copy { get; set; }

        /// <summary>Where a client's read puts the part; empty if the fill reads it itself.</summary>
        public BufferSegment Source { get; set; }

        /// <summary>What the read of the disk brings if it succeeds.</summary>
        public int ReadBytes { get; set; }

        public BlockCompletion? Reader { get; set; }

        public bool IsWriting { get; set; }

        public override void OnDone(int result)
        {
            if (IsWriting)
            {
                owner.OnWritten(this, result);
            }
            else
            {
                owner.OnRead(this, result);
            }
        }
    }
}
