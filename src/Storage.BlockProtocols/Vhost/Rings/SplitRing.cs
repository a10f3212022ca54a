using System.Runtime.InteropServices;

namespace Storage.Vhost;

/// <summary>Where the hypervisor says that a ring is.</summary>
/// <param name="Descriptors">The table of descriptors, in the hypervisor's process.</param>
/// <param name="Used">The used ring, likewise.</param>
/// <param name="Available">The available ring, likewise.</param>
/// <param name="UsedInLog">The used ring's address for the dirty log; null while it is not logged.</param>
internal readonly record struct RingAddresses(ulong Descriptors, ulong Used, ulong Available, ulong? UsedInLog);

/// <summary>A guest has broken the rules of its ring, so no request of that ring can be trusted or answered.</summary>
internal sealed class BrokenRingException(string message) : IOException(message);

/// <summary>
/// The memory of a split virtqueue (virtio 1.2, §2.7). Each field is read once, and checked after that.
/// <code>
/// descriptor  u64 address, u32 length, u16 flags, u16 next
/// available   u16 flags, u16 index, u16 head[size], u16 the used index after which the guest wants an interrupt
/// used        u16 flags, u16 index, (u32 head, u32 written)[size], u16 the available index at which we want a kick
/// </code>
/// </summary>
internal sealed unsafe class SplitRing
{
    /// <summary>The most entries of a ring that virtio allows. QEMU stops at 1024, but libblkio does not.</summary>
    public const int LargestSize = 32768;

    private const int MostDescriptors = 1024; // of a request; QEMU's own devices take no more
    private const ushort HasNext = 1,
        IsWritable = 2,
        IsIndirect = 4;
    private const ushort WantsNoInterrupt = 1;

    private readonly GuestMemory _memory;
    private readonly int _size;
    private readonly ulong? _usedInLog;
    private readonly Descriptor* _descriptors;
    private readonly ushort* _available;
    private readonly ushort* _used;

    /// <summary>Finds a ring whose size is a power of two. It is valid until regions are dropped.</summary>
    /// <exception cref="BrokenRingException">It does not lie in the guest's memory.</exception>
    public SplitRing(GuestMemory memory, RingAddresses addresses, int size)
    {
        (_memory, _size, _usedInLog) = (memory, size, addresses.UsedInLog);
        _descriptors = (Descriptor*)memory.FindRing(addresses.Descriptors, sizeof(Descriptor) * size, 16);
        _available = (ushort*)memory.FindRing(addresses.Available, 6 + (2 * size), 2);
        _used = (ushort*)memory.FindRing(addresses.Used, 6 + (8 * size), 4);
        if (_descriptors is null || _available is null || _used is null)
        {
            throw new BrokenRingException(
                "its ring is not aligned, or lies outside of the shared memory. All of the guest's memory must be "
                    + "shared: 'storage volume attach-line --vhost' names the options for that"
            );
        }
    }

    public ushort AvailableIndex => Volatile.Read(ref _available[1]);

    public ushort UsedIndex => Volatile.Read(ref _used[1]);

    public bool WantsInterrupts => (Volatile.Read(ref _available[0]) & WantsNoInterrupt) == 0;

    /// <summary>With VIRTIO_F_EVENT_IDX: the guest wants an interrupt once this used entry is written.</summary>
    public ushort UsedEvent => Volatile.Read(ref _available[2 + _size]);

    public ushort HeadAt(ushort index) => Volatile.Read(ref _available[2 + (index & (_size - 1))]);

    /// <summary>With VIRTIO_F_EVENT_IDX: asks for a kick once this available entry is written.</summary>
    public void SetAvailableEvent(ushort index) => WriteUsedWord(2 + (4 * _size), index);

    /// <summary>Writes the used entry of that index, and lets the guest see it.</summary>
    public void Publish(ushort index, ushort head, uint written)
    {
        int word = 2 + (4 * (index & (_size - 1)));
        uint* entry = (uint*)(_used + word);
        (entry[0], entry[1]) = (head, written);
        MarkDirty(word, 8);
        WriteUsedWord(1, (ushort)(index + 1));
    }

    /// <summary>Copies the descriptors of a request. None of the buffers is empty.</summary>
    /// <exception cref="BrokenRingException">They are no chain.</exception>
    public void ReadChain(ushort head, GuestBuffers readable, GuestBuffers writable)
    {
        ulong? table = null; // the indirect one, once the chain has entered it
        (uint count, ushort next) = ((uint)_size, head);
        for (int seen = 0; seen <= MostDescriptors; seen++)
        {
            Require(next < count, "a descriptor's number is beyond its table");
            Descriptor one = table is { } start ? ReadIndirect(start, next) : ReadDirect(next);
            Require(one.Length > 0, "a buffer is empty");
            if ((one.Flags & IsIndirect) != 0)
            {
                Require(table is null && one.Length % sizeof(Descriptor) == 0, "an indirect table is nested or cut");
                (table, count, next) = (one.Address, one.Length / (uint)sizeof(Descriptor), 0);
                continue;
            }

            bool isWritable = (one.Flags & IsWritable) != 0;
            Require(isWritable || writable.Count == 0, "a buffer to read follows one to write");
            (isWritable ? writable : readable).Add(one.Address, one.Length);
            if ((one.Flags & HasNext) == 0)
            {
                return;
            }

            next = one.Next;
        }

        throw new BrokenRingException($"a request has over {MostDescriptors} descriptors, or they form a circle");
    }

    /// <exception cref="BrokenRingException">The rule does not hold.</exception>
    public static void Require(bool rule, string otherwise)
    {
        if (!rule)
        {
            Throw(otherwise);
        }

        static void Throw(string message) => throw new BrokenRingException(message);
    }

    // The compiler may not read a volatile word a second time, after the check.
    private Descriptor ReadDirect(ushort number)
    {
        ulong* words = (ulong*)(_descriptors + number);
        ulong rest = Volatile.Read(ref words[1]);
        return new Descriptor(Volatile.Read(ref words[0]), (uint)rest, (ushort)(rest >> 32), (ushort)(rest >> 48));
    }

    private Descriptor ReadIndirect(ulong table, ushort number)
    {
        Descriptor one = default;
        Require(
            _memory.TryRead(table + (ulong)(number * sizeof(Descriptor)), new Span<byte>(&one, sizeof(Descriptor))),
            "an indirect table lies outside of the shared memory"
        );
        return one;
    }

    private void WriteUsedWord(int word, ushort value)
    {
        Volatile.Write(ref _used[word], value);
        MarkDirty(word, sizeof(ushort));
    }

    private void MarkDirty(int word, int length)
    {
        if (_usedInLog is { } start)
        {
            _memory.MarkDirty(start + (ulong)(word * sizeof(ushort)), length);
        }
    }

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Descriptor(ulong Address, uint Length, ushort Flags, ushort Next);
}
