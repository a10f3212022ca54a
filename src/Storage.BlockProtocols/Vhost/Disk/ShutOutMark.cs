using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>One little-endian word, which is 1 once the guest has been fenced or detached. It is all that the
/// protocol's in-flight area holds. The hypervisor gives that memory to the gateway's next process, which may be of a
/// later release.</summary>
/// <param name="area">Has <see cref="Length"/> bytes; taken over.</param>
internal sealed unsafe class ShutOutMark(SharedMemory area) : IDisposable
{
    public const long Length = sizeof(ulong);

    public bool IsSet => *(ulong*)area.Start != 0;

    public void Set() => *(ulong*)area.Start = 1;

    public void Dispose() => area.Dispose();
}
