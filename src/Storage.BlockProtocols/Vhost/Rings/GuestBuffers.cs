namespace Storage.Vhost;

/// <summary>The buffers of one request that go in one direction, as one stream of bytes: a guest may cut a request
/// anywhere. This is our own copy of their descriptors, which the guest cannot change.</summary>
internal sealed class GuestBuffers(GuestMemory memory)
{
    private const int Kept = 4;
    private const int MostKept = 128;

    private (ulong Address, uint Length)[] _parts = new (ulong, uint)[Kept];
    private int _next;

    /// <summary>The number of buffers that were added.</summary>
    public int Count { get; private set; }

    /// <summary>The bytes that are not read or written yet.</summary>
    public long Left { get; private set; }

    public void Add(ulong address, uint length)
    {
        if (Count == _parts.Length)
        {
            Array.Resize(ref _parts, 2 * Count);
        }

        _parts[Count++] = (address, length);
        Left += length;
    }

    public void Clear()
    {
        (Count, Left, _next) = (0, 0, 0);
        if (_parts.Length > MostKept)
        {
            _parts = new (ulong, uint)[Kept];
        }
    }

    /// <summary>Takes the last byte off the stream, which has one.</summary>
    /// <returns>Its address.</returns>
    public ulong CutLastByte()
    {
        ref (ulong Address, uint Length) last = ref _parts[Count - 1];
        Left--;
        return last.Address + --last.Length;
    }

    /// <summary>Copies the next bytes out; false if there are too few, or they lie outside of the guest.</summary>
    public bool TryRead(Span<byte> destination)
    {
        while (!destination.IsEmpty)
        {
            if (
                !TryTake(destination.Length, out ulong address, out int count)
                || !memory.TryRead(address, destination[..count])
            )
            {
                return false;
            }

            destination = destination[count..];
        }

        return true;
    }

    /// <summary>Fills the next bytes with data, and with zeroes behind it; false as for a read.</summary>
    public bool TryWrite(ReadOnlySpan<byte> data, int length)
    {
        while (length > 0)
        {
            if (!TryTake(length, out ulong address, out int count) || !memory.TryWrite(address, count, data))
            {
                return false;
            }

            data = data[Math.Min(count, data.Length)..];
            length -= count;
        }

        return true;
    }

    private bool TryTake(int wanted, out ulong address, out int count)
    {
        if (wanted > Left)
        {
            (address, count) = (0, 0);
            return false;
        }

        ref (ulong Address, uint Length) part = ref _parts[_next];
        (address, count) = (part.Address, (int)Math.Min(part.Length, (uint)wanted));
        part = (address + (uint)count, part.Length - (uint)count);
        _next += part.Length == 0 ? 1 : 0;
        Left -= count;
        return true;
    }
}
