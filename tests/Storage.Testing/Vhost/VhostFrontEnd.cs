using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;
using Storage.Reactor.Descriptors;
using Storage.Reactor.Native;

namespace Storage.Tests.Kit.Vhost;

/// <summary>A hypervisor's end of vhost-user, with its guest's memory. It sends the specification's numbers in QEMU's
/// order. Its calls block, and throw an <see cref="IOException"/> once the server has hung up.</summary>
internal sealed class VhostFrontEnd : IDisposable
{
    public const int MemoryBytes = 16 << 20;
    public const ulong GuestBase = 1 << 20;
    public const ulong UserBase = 0x7F00_0000_0000;
    public const ulong Flush = 1 << 9,
        LogAll = 1 << 26,
        EventIndex = 1 << 29;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private readonly LoopThread _thread = new("front-end", failure => Environment.FailFast("a loop ended", failure));
    private readonly SharedMemory _memory;
    private readonly string _path;
    private DescriptorSocket? _socket;
    private (SafeFileHandle File, ulong Length)? _inflight;

    public VhostFrontEnd(string path, int queues = 1)
    {
        (_path, _memory) = (path, new SharedMemory(MemoryFile, 0, MemoryBytes));
        Rings = [.. Enumerable.Range(0, queues).Select(number => new GuestRing(this, number))];
    }

    public SafeFileHandle MemoryFile { get; } = SharedMemory.CreateFile(MemoryBytes);

    public unsafe Span<byte> Memory => new(_memory.Start, MemoryBytes);

    public GuestRing[] Rings { get; }

    public ulong Features { get; set; } = (1UL << 32) | (1 << 30) | (1 << 28) | Flush | EventIndex;

    /// <summary>The socket at which the server's own requests arrive.</summary>
    public Socket? FromServer { get; private set; }

    /// <summary>Called before each connection, which the server has taken when <see cref="Connect"/> returns.</summary>
    public Action? Connecting { get; init; }

    public static SafeFileHandle NewEvent() => new(Libc.EventFd(0, Libc.EfdNonblock | Libc.EfdCloexec), true);

    public static ulong Pair(long low, long high) => (uint)low | ((ulong)high << 32);

    public VhostFrontEnd Connect()
    {
        HangUp();
        Connecting?.Invoke();
        _socket = new DescriptorSocket(_thread.Loop, Dial(_path));
        Ask(16, [Ask(15, [])[0]]); // all protocol features
        string name = $"\0vhost-test-{Guid.NewGuid()}";
        using var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint(name));
        listener.Listen();
        using SafeFileHandle theirs = Dial(name);
        FromServer = listener.Accept();
        FromServer.ReceiveTimeout = (int)s_patience.TotalMilliseconds;
        Ask(21, [], theirs); // SET_BACKEND_REQ_FD
        return this;
    }

    /// <summary>Starts all queues. As QEMU after a server's death, it knows only how many requests were answered.
    /// </summary>
    /// <param name="queues">Starts only so many.</param>
    public VhostFrontEnd Start(int queues = int.MaxValue)
    {
        Ask(2, [Features]);
        ulong shape = (uint)Rings.Length | (GuestRing.Size << 16);
        if (_inflight is null)
        {
            List<SafeFileHandle> files = [];
            ulong length = Exchange(31, [0, 0, shape], [], files)[0];
            _inflight = (files.Single(), length);
        }

        Ask(32, [_inflight.Value.Length, 0, shape], _inflight.Value.File);
        Ask(5, [1, GuestBase, MemoryBytes, UserBase, 0], MemoryFile);
        Rings.Take(queues).ToList().ForEach(ring => ring.Start());
        return this;
    }

    /// <summary>Stops all queues and empties them, as when the guest resets its disk.</summary>
    public VhostFrontEnd Reset()
    {
        Array.ForEach(Rings, ring => ring.Stop());
        Array.ForEach(Rings, ring => ring.Clear());
        return DropInflightArea();
    }

    /// <summary>Copies the guest to another hypervisor.</summary>
    public void MigrateTo(VhostFrontEnd destination)
    {
        Memory.CopyTo(destination.Memory);
        foreach ((GuestRing from, GuestRing to) in Rings.Zip(destination.Rings))
        {
            to.ContinueFrom(from);
        }
    }

    /// <summary>What the server keeps in the in-flight area.</summary>
    public byte[] ReadInflightArea()
    {
        byte[] bytes = new byte[_inflight!.Value.Length];
        RandomAccess.Read(_inflight.Value.File, bytes, 0);
        return bytes;
    }

    /// <summary>As QEMU, which neither migrates nor saves that memory.</summary>
    public VhostFrontEnd DropInflightArea()
    {
        _inflight?.File.Dispose();
        _inflight = null;
        return this;
    }

    /// <summary>The disk's bytes, by GET_CONFIG.</summary>
    public long ReadSize() =>
        512 * BitConverter.ToInt64(MemoryMarshal.AsBytes(Ask(24, [Pair(0, 12), 0, 0]).AsSpan())[12..]);

    /// <summary>Sends a request that asks for an acknowledgement, and gives the reply's words.</summary>
    public ulong[] Ask(uint request, ulong[] body, params SafeFileHandle[] descriptors)
    {
        List<SafeFileHandle> files = [];
        ulong[] reply = Exchange(request, body, descriptors, files);
        files.ForEach(file => file.Dispose());
        return reply;
    }

    public void HangUp()
    {
        _thread.InvokeAsync(() => _socket?.Dispose()).Wait();
        FromServer?.Dispose();
    }

    public void Dispose()
    {
        HangUp();
        _thread.Dispose();
        Array.ForEach(Rings, ring => ring.Dispose());
        _inflight?.File.Dispose();
        _memory.Dispose();
        MemoryFile.Dispose();
    }

    private static SafeFileHandle Dial(string path) =>
        Storage.Reactor.Sockets.SocketCalls.TryConnect(new(path), null) is >= 0 and var descriptor
            ? new SafeFileHandle(descriptor, true)
            : throw new IOException($"nobody listens at {path}");

    private ulong[] Exchange(uint request, ulong[] body, SafeFileHandle[] descriptors, List<SafeFileHandle> files)
    {
        uint[] header = [request, 9, 8 * (uint)body.Length];
        byte[] message = [.. MemoryMarshal.AsBytes(header.AsSpan()), .. MemoryMarshal.AsBytes(body.AsSpan())];
        byte[] reply = _thread.InvokeAsync(ExchangeAsync).WaitAsync(s_patience).GetAwaiter().GetResult();
        return MemoryMarshal.Cast<byte, ulong>(reply).ToArray();

        async Task<byte[]> ExchangeAsync()
        {
            _socket!.TrySend(message, descriptors);
            byte[] start = await ReceiveAsync(12);
            Xunit.Assert.Equal(Pair(request, 5), BitConverter.ToUInt64(start));
            return await ReceiveAsync(BitConverter.ToInt32(start, 8));
        }

        async Task<byte[]> ReceiveAsync(int length)
        {
            byte[] bytes = new byte[length];
            return await _socket!.ReceiveAsync(bytes, files) ? bytes : throw new IOException("the server has hung up");
        }
    }
}
