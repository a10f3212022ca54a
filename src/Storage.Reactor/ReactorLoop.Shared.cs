using System.Runtime.InteropServices;
using Storage.Invariants;
using Storage.Reactor.Native;
using Storage.Reactor.Sockets;

namespace Storage.Reactor;

// Streams in memory shared with other processes. Each pass looks at their rings; a loop that is about to sleep tells
// the other ends, looks once more, and is woken through its doorbell by whoever has something for it then.
public sealed unsafe partial class ReactorLoop
{
    private StreamSocket[] _shared = new StreamSocket[8];
    private int _sharedCount;
    private Doorbell? _doorbell;

    /// <summary>Whether sockets may move to shared memory: a doorbell costs little only where io_uring defers its work
    /// (Linux 6.1).</summary>
    public bool SupportsSharedMemory => _ring.SupportsPollFirst;

    /// <summary>The descriptor by which other processes wake this loop; it stays the loop's.</summary>
    /// <exception cref="IoException">There are too many descriptors.</exception>
    internal int DoorbellDescriptor => (_doorbell ??= new Doorbell(this)).Descriptor;

    /// <summary>Some peer is to be woken at the end of the pass.</summary>
    internal bool AreDoorbellsDue { get; set; }

    internal void AddShared(StreamSocket socket)
    {
        if (_sharedCount == _shared.Length)
        {
            Array.Resize(ref _shared, _sharedCount * 2);
        }

        _shared[_sharedCount++] = socket;
    }

    internal void RemoveShared(StreamSocket socket)
    {
        int index = Array.IndexOf(_shared, socket, 0, _sharedCount);
        Invariant.Holds(index >= 0);
        _shared[index] = _shared[--_sharedCount];
        _shared[_sharedCount] = null!;
    }

    private bool HasSharedNews
    {
        get
        {
            for (int i = 0; i < _sharedCount; i++)
            {
                if (_shared[i].HasSharedNews)
                {
                    return true;
                }
            }

            return false;
        }
    }

    private void LookAtShared()
    {
        // Backwards: a socket that ends meanwhile takes itself out, and the last one its place.
        for (int i = _sharedCount - 1; i >= 0; i--)
        {
            if (i < _sharedCount && _shared[i].HasSharedNews)
            {
                _shared[i].LookAtShared();
            }
        }
    }

    /// <summary>Wakes the peers that were given something. Right before the system call that submits: no descriptor is
    /// closed, and its number taken by a file, in between.</summary>
    private void RingDoorbells()
    {
        if (!AreDoorbellsDue)
        {
            return;
        }

        AreDoorbellsDue = false;
        for (int i = 0; i < _sharedCount; i++)
        {
            if (_shared[i].TakeDoorbell() is var descriptor and >= 0)
            {
                Sqe* sqe = NextEntry();
                sqe->Opcode = IoRing.OpWrite;
                sqe->Flags = IoRing.SkipSuccess; // a completion would end this loop's own sleep
                sqe->Fd = descriptor;
                sqe->Offset = IoRing.NoOffset;
                sqe->Address = (ulong)_doorbell!.One;
                sqe->Length = sizeof(ulong);
                sqe->UserData = Ignored;
                _ring.HurryLast(); // the peer can work while this loop's own disk write is still being started
            }
        }
    }

    private void AnnounceSleep(bool sleeps)
    {
        for (int i = 0; i < _sharedCount; i++)
        {
            _shared[i].AnnounceSleep(sleeps);
        }
    }

    /// <summary>
    /// An event descriptor that other processes write to. Nobody reads it: each write is told by a poll that stays
    /// armed. It does not block, since io_uring writes at once only to such descriptors.
    /// </summary>
    private sealed class Doorbell : IoCompletion, IDisposable
    {
        private readonly ReactorLoop _loop;

        public Doorbell(ReactorLoop loop)
        {
            _loop = loop;
            Descriptor = Libc.EventFd(0, Libc.EfdCloexec | Libc.EfdNonblock);
            if (Descriptor < 0)
            {
                throw new IoException(Libc.LastError, "cannot create an eventfd");
            }

            One = (ulong*)NativeMemory.Alloc(sizeof(ulong));
            *One = 1;
            Arm();
        }

        public int Descriptor { get; }

        public ulong* One { get; }

        public void Dispose()
        {
            _ = Libc.Close(Descriptor);
            NativeMemory.Free(One);
        }

        protected internal override void OnCompleted(int result, uint flags)
        {
            _loop.Statistics.WakeUps++;
            if ((flags & IoRing.CqeMore) == 0 && _loop.IsAccepting)
            {
                Arm();
            }
        }

        private void Arm()
        {
            Sqe* sqe = _loop.Prepare(IoRing.OpPollAdd, Descriptor, this, null);
            sqe->Length = IoRing.PollMultishot;
            sqe->OperationFlags = Libc.EpollIn;
        }
    }
}
