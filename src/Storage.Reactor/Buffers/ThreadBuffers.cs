namespace Storage.Reactor;

/// <summary>The small idle buffers that one thread keeps for itself, so that renting one writes to no memory that
/// another thread uses.</summary>
internal sealed class ThreadBuffers
{
    /// <summary>The sizes that are kept: 4 KiB to 128 KiB. Next to a larger transfer, the pool's cost is small.
    /// </summary>
    public const int Classes = 6;

    private const int BytesPerClass = 2 << 20;

    private readonly Stack<PageBuffer>[] _idle = [.. Enumerable.Range(0, Classes).Select(_ => new Stack<PageBuffer>())];

    /// <summary>The buffers that this thread has rented, less those that it has given back.</summary>
    public long Outstanding { get; set; }

    public PageBuffer? Take(int index) =>
        index < Classes && _idle[index].TryPop(out PageBuffer? buffer) ? buffer : null;

    public bool TryKeep(PageBuffer buffer, int index)
    {
        if (index >= Classes || _idle[index].Count * buffer.Capacity >= BytesPerClass)
        {
            return false;
        }

        _idle[index].Push(buffer);
        return true;
    }
}
