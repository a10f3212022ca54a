using Storage.Ublk;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>Plays the kernel's side of a ublk queue, and holds the server to the driver's rules. Like the kernel, it
/// carries a command out only after the call that has submitted it.</summary>
internal sealed class FakeUblkDriver(Reactor.IEventLoop loop, int depth) : IUblkChannel
{
    private readonly Request?[] _requests = new Request?[depth];
    private readonly Queue<int> _idle = new();
    private readonly Queue<Request> _waiting = new();

    public int Depth => depth;

    public Action<int, int>? Completed { get; set; }

    public UblkDescriptor DescriptorOf(int tag) => _requests[tag]!.Descriptor;

    /// <summary>Sends a request; a read fills the data.</summary>
    /// <returns>The server's result.</returns>
    public Task<int> SendAsync(UblkOperation operation, long offset, long length, byte[]? data = null, uint flags = 0)
    {
        var request = new Request(new((uint)operation | flags, (uint)(length / 512), (ulong)offset / 512), data);
        _waiting.Enqueue(request);
        Dispatch();
        return request.Done.Task;
    }

    /// <summary>Stops the device.</summary>
    public void Abort()
    {
        while (_idle.TryDequeue(out int tag))
        {
            Completed!(tag, -19);
        }
    }

    public void Submit(UblkCommand command, int tag, int result, nint address) =>
        loop.Post(_ => CarryOut(command, tag, result, address), null);

    private unsafe void CarryOut(UblkCommand command, int tag, int result, nint address)
    {
        Request? request = _requests[tag];
        Assert.Equal(command == UblkCommand.Fetch, request is null);
        if (command == UblkCommand.GetData)
        {
            request!.Data.CopyTo(new Span<byte>((void*)address, request.Data!.Length));
            Completed!(tag, 0);
            return;
        }

        if (request?.Descriptor.Operation == UblkOperation.Read)
        {
            Assert.NotEqual(0, address); // also after a failure
            new ReadOnlySpan<byte>((void*)address, Math.Max(result, 0)).CopyTo(request.Data);
        }

        _requests[tag] = null;
        _idle.Enqueue(tag);
        Dispatch();
        request?.Done.SetResult(result);
    }

    private void Dispatch()
    {
        while (_idle.Count > 0 && _waiting.TryDequeue(out Request? request))
        {
            int tag = _idle.Dequeue();
            _requests[tag] = request;
            Completed!(tag, request.Descriptor.Operation == UblkOperation.Write ? 1 : 0);
        }
    }

    private sealed record Request(UblkDescriptor Descriptor, byte[]? Data)
    {
        public TaskCompletionSource<int> Done { get; } = new();
    }
}
