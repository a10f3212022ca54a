using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;
using Xunit;
using static Storage.Tests.Kit.Vhost.VhostFrontEnd;

namespace Storage.Tests.Kit.Vhost;

/// <summary>A guest's driver for one queue. It kicks only when it is asked to, and looks for answers only after an
/// interrupt, so a lost wake-up fails the test. A request has a slot with four descriptors and its buffers.</summary>
internal sealed class GuestRing(VhostFrontEnd guest, int number) : IDisposable
{
    public const int Size = 64;
    public const int Slots = Size / 4;
    public const int LongestData = 128 << 10;
    public const uint Read = 0,
        Write = 1,
        FlushCommand = 4,
        GetId = 8,
        Discard = 11,
        Zeroes = 13;
    public const int Next = 1,
        Writable = 2,
        Indirect = 4;

    private const int Page = 4096;

    private readonly SafeFileHandle _kick = NewEvent();
    private readonly SafeFileHandle _call = NewEvent();
    private readonly int _start = number * (4 << 20);
    private ushort _seen;
    private ushort _signalled;

    /// <summary>The offset in the guest's memory of the descriptors; the two rings follow, a page apart.</summary>
    public int Table => _start;

    public ref ushort AvailableIndex => ref Word(Page + 2);

    public ushort UsedIndex => Volatile.Read(ref Word((2 * Page) + 2));

    /// <summary>The answers that the driver has taken.</summary>
    public ushort Reaped => _seen;

    public int HeaderOf(int slot) => _start + (4 * Page) + (slot * (LongestData + (2 * Page)));

    public int StatusOf(int slot) => HeaderOf(slot) + Page;

    public int DataOf(int slot) => HeaderOf(slot) + (2 * Page);

    public void Start()
    {
        guest.Ask(8, [Pair(number, Size)]);
        guest.Ask(10, [Pair(number, UsedIndex)]);
        SetAddresses(isLogged: false);
        guest.Ask(12, [(ulong)number], _kick);
        guest.Ask(13, [(ulong)number], _call);
        guest.Ask(18, [Pair(number, 1)]);
    }

    public void SetAddresses(bool isLogged)
    {
        ulong at = UserBase + (ulong)_start;
        guest.Ask(
            9,
            [Pair(number, isLogged ? 1 : 0), at, at + (2 * Page), at + Page, GuestBase + (ulong)_start + (2 * Page)]
        );
    }

    /// <summary>Stops the queue, and gives the number of requests that the server has taken.</summary>
    public int Stop() => (int)(guest.Ask(11, [(ulong)number])[0] >> 32);

    /// <summary>Empties a stopped queue as if it had served so many requests.</summary>
    public void Clear(ushort index = 0)
    {
        guest.Memory.Slice(_start, 3 * Page).Clear();
        AvailableIndex = Word((2 * Page) + 2) = _seen = _signalled = index;
    }

    /// <summary>Goes on where the driver of a migrated guest stands.</summary>
    public void ContinueFrom(GuestRing source) => _seen = _signalled = source._seen;

    /// <summary>Writes a descriptor of the table at that offset.</summary>
    public void Describe(int table, int index, long offset, long length, int flags, int next)
    {
        Span<ulong> words = MemoryMarshal.Cast<byte, ulong>(guest.Memory[(table + (16 * index))..]);
        (words[0], words[1]) = (GuestBase + (ulong)offset, Pair(length, flags | (next << 16)));
    }

    /// <summary>Fills a slot. For a command that brings data to the guest, only the data's length counts.</summary>
    public void Prepare(int slot, uint command, long sector, ReadOnlySpan<byte> data)
    {
        MemoryMarshal.AsBytes<long>([command, sector]).CopyTo(guest.Memory[HeaderOf(slot)..]);
        data.CopyTo(guest.Memory[DataOf(slot)..]);
        guest.Memory[StatusOf(slot)] = 0xFF;
        int head = 4 * slot;
        Describe(Table, head, HeaderOf(slot), 16, Next, head + (data.IsEmpty ? 2 : 1));
        Describe(
            Table,
            head + 1,
            DataOf(slot),
            data.Length,
            Next | (command is Read or GetId ? Writable : 0),
            head + 2
        );
        Describe(Table, head + 2, StatusOf(slot), 1, Writable, 0);
    }

    public void Offer(int head)
    {
        ushort index = AvailableIndex;
        Word(Page + 4 + (2 * (index % Size))) = (ushort)head;
        Interlocked.Exchange(ref AvailableIndex, (ushort)(index + 1));
        if ((guest.Features & EventIndex) == 0 || Volatile.Read(ref Word((2 * Page) + 4 + (8 * Size))) == index)
        {
            Kick();
        }
    }

    public unsafe void Kick()
    {
        ulong one = 1;
        Assert.Equal(8, Libc.Write((int)_kick.DangerousGetHandle(), &one, 8));
    }

    public void Submit(int slot, uint command, long sector, ReadOnlySpan<byte> data)
    {
        Prepare(slot, command, sector, data);
        Offer(4 * slot);
    }

    /// <summary>Waits for the next answer.</summary>
    public (int Slot, int Status, int Written) Reap()
    {
        if (_signalled == _seen)
        {
            Interlocked.Exchange(ref Word(Page + 4 + (2 * Size)), _seen);
            while ((_signalled = UsedIndex) == _seen)
            {
                Assert.True(SpinWait.SpinUntil(TakeInterrupt, 60_000), "no interrupt came");
            }
        }

        Span<int> entry = MemoryMarshal.Cast<byte, int>(
            guest.Memory[(_start + (2 * Page) + 4 + (8 * (_seen++ % Size)))..]
        );
        return (entry[0] / 4, guest.Memory[StatusOf(entry[0] / 4)], entry[1]);
    }

    /// <summary>Runs one request in the first slot, and gives its status.</summary>
    public int Run(uint command, long sector, ReadOnlySpan<byte> data)
    {
        Submit(0, command, sector, data);
        (int slot, int status, _) = Reap();
        Assert.Equal(0, slot);
        return status;
    }

    public int RunRange(uint command, long sector, long sectors, int flags = 0) =>
        Run(command, 0, MemoryMarshal.AsBytes<ulong>([(ulong)sector, Pair(sectors, flags)]));

    public byte[] Load(long sector, int length, uint command = Read)
    {
        Assert.Equal(0, Run(command, sector, [.. Enumerable.Repeat((byte)0xEE, length)]));
        return guest.Memory.Slice(DataOf(0), length).ToArray();
    }

    public void Dispose()
    {
        _kick.Dispose();
        _call.Dispose();
    }

    private ref ushort Word(int offset) => ref MemoryMarshal.AsRef<ushort>(guest.Memory[(_start + offset)..]);

    private unsafe bool TakeInterrupt()
    {
        ulong count;
        return Libc.Read((int)_call.DangerousGetHandle(), &count, 8) == 8;
    }
}
