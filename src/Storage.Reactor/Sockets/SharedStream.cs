using System.Numerics;
using Storage.Invariants;
using Storage.Reactor.Descriptors;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

/// <summary>
/// Memory that two processes share to send each other bytes: a ring for each direction, and for each end a word by
/// which it asks to be woken.
/// <code>
///    0 what the dialling end has written (SharedRingTail)     128 u64 how far the accepting end has read it
///  256 what the accepting end has written (SharedRingTail)    384 u64 how far the dialling end has read it
///  512 u32 what the dialling end waits for (1 data, 2 room)   640 u32 what the accepting end waits for
/// 4096 ring of what the dialling end writes, then that of the accepting end
/// </code>
/// </summary>
/// <remarks>
/// An end that is about to sleep writes what it waits for, then looks at the rings a last time. The other one moves a
/// position first and looks at the word then. A full fence between the two steps on both sides: at least one of them
/// sees the other, so no wake-up is lost.
/// </remarks>
internal sealed unsafe class SharedStream : IDisposable
{
    public const int SmallestRing = 4096;
    public const int LargestRing = 16 << 20;

    private const int ControlSize = 4096;

    private readonly nuint _length;
    private readonly int _ringSize;
    private readonly uint* _ownWish;
    private readonly uint* _peersWish;
    private readonly SharedRingWriter _outgoing;
    private readonly SharedRingReader _incoming;
    private nint _memory;

    private SharedStream(nint memory, int ringSize, bool dialling)
    {
        _memory = memory;
        _ringSize = ringSize;
        _length = Length(ringSize);
        byte* start = (byte*)memory;
        byte* outgoing = start + (dialling ? 0 : 256),
            incoming = start + (dialling ? 256 : 0);
        byte* first = start + ControlSize,
            second = first + ringSize;
        _outgoing = new SharedRingWriter(
            (SharedRingTail*)outgoing,
            (ulong*)(outgoing + 128),
            dialling ? first : second,
            ringSize
        );
        _incoming = new SharedRingReader(
            (SharedRingTail*)incoming,
            (ulong*)(incoming + 128),
            dialling ? second : first,
            ringSize
        );
        _ownWish = (uint*)(start + (dialling ? 512 : 640));
        _peersWish = (uint*)(start + (dialling ? 640 : 512));
    }

    [Flags]
    public enum Wish : uint
    {
        Nothing = 0,
        Data = 1,
        Room = 2,
    }

    /// <summary>The descriptor that wakes the peer's loop; closed with the stream.</summary>
    public int PeersDoorbell { get; set; } = -1;

    /// <summary>The peer is to be woken at the end of the loop's pass.</summary>
    public bool BellDue { get; set; }

    public bool HasData => _incoming.HasNews;

    /// <summary>Whether a full ring has drained enough to go on: half of it, so that large frames do not flow in
    /// crumbs. Also true for nonsense, which the next write tells.</summary>
    public bool HasRoom => _outgoing.Room() is var room && (room < 0 || room >= _ringSize / 2);

    /// <summary>Makes the memory, at the dialling end.</summary>
    /// <param name="ringSize">Bytes of each direction's ring, a power of two.</param>
    /// <param name="descriptor">The memory, to be sent to the peer and closed; -1 if the system gives none.</param>
    /// <returns>The stream, or null.</returns>
    public static SharedStream? TryCreate(int ringSize, out int descriptor)
    {
        Invariant.Holds(IsRingSize(ringSize));
        descriptor = SharedMemory.TryCreateFile((long)Length(ringSize), out _);
        if (descriptor < 0)
        {
            return null;
        }

        nint memory = Map(descriptor, ringSize);
        if (memory != -1)
        {
            return new SharedStream(memory, ringSize, dialling: true);
        }

        _ = Libc.Close(descriptor);
        descriptor = -1;
        return null;
    }

    /// <summary>Takes the memory over, at the accepting end.</summary>
    /// <param name="descriptor">What the peer sent; stays the caller's.</param>
    /// <param name="ringSize">What it says of it.</param>
    /// <returns>The stream; null if that is no such memory, or cannot be had.</returns>
    public static SharedStream? TryOpen(int descriptor, int ringSize)
    {
        int seals = Libc.FileControl(descriptor, Libc.GetSeals, 0);
        if (
            seals < 0
            || (seals & Libc.SealShrink) == 0
            || !IsRingSize(ringSize)
            || Libc.Seek(descriptor, 0, 2) != (long)Length(ringSize)
        )
        {
            return null;
        }

        nint memory = Map(descriptor, ringSize);
        return memory == -1 ? null : new SharedStream(memory, ringSize, dialling: false);
    }

    /// <summary>Sends as much as there is room for.</summary>
    /// <returns>Bytes taken; -1 if the peer has written nonsense.</returns>
    public int Write(IoVec* ranges, int count)
    {
        int written = _outgoing.Write(ranges, count);
        if (written > 0)
        {
            RingIfWished(Wish.Data);
        }

        return written;
    }

    /// <summary>Bytes that have arrived; -1 if the peer has written nonsense.</summary>
    public int Available() => _incoming.Available();

    /// <summary>Receives what <see cref="Available"/> has told of; <see cref="EndReading"/> has to follow some time in
    /// this pass.</summary>
    /// <returns>Bytes received.</returns>
    public int Read(IoVec* ranges, int count) => _incoming.Read(ranges, count);

    /// <summary>As <see cref="Read"/>, with the checksums of the blocks that it fills.</summary>
    public int ReadAndSum(BufferSegment target) => _incoming.ReadAndSum(target);

    /// <summary>Has the peer woken if it waits for the room that reading made.</summary>
    /// <returns>Whether it is to be woken.</returns>
    public bool EndReading()
    {
        RingIfWished(Wish.Room);
        return BellDue;
    }

    /// <summary>Tells the peer what to wake this end for. The caller puts a full fence behind it, then looks again
    /// before it sleeps.</summary>
    public void Announce(Wish wish) => Volatile.Write(ref *_ownWish, (uint)wish);

    public void Dispose()
    {
        if (_memory != 0)
        {
            _ = Libc.Munmap(_memory, _length);
            _memory = 0;
            if (PeersDoorbell >= 0)
            {
                _ = Libc.Close(PeersDoorbell);
            }
        }
    }

    private void RingIfWished(Wish wish)
    {
        Interlocked.MemoryBarrier();
        if ((Volatile.Read(ref *_peersWish) & (uint)wish) != 0)
        {
            // Once is enough; should it just have wished again, the bell is for that too.
            Volatile.Write(ref *_peersWish, 0);
            BellDue = true;
        }
    }

    private static bool IsRingSize(int size) =>
        size is >= SmallestRing and <= LargestRing && BitOperations.IsPow2(size);

    private static nuint Length(int ringSize) => ControlSize + (2 * (nuint)ringSize);

    private static nint Map(int descriptor, int ringSize) =>
        Libc.Mmap(0, Length(ringSize), Libc.ProtReadWrite, Libc.MapShared, descriptor, 0);
}
