using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>The memory that a hypervisor keeps for the gateway's next process, which may be of a later release. It does
/// not migrate with the guest, and is all zeroes after each reset of the disk. It has six little-endian words, in the
/// order of the properties.</summary>
/// <param name="area">Has <see cref="Length"/> bytes; taken over.</param>
internal sealed unsafe class InflightArea(SharedMemory area) : IDisposable
{
    public const long Length = 6 * sizeof(ulong);

    /// <inheritdoc cref="FollowedVolume.IsShutOut"/>
    public bool IsShutOut
    {
        get => Words[0] != 0;
        set => Words[0] = value ? 1u : 0;
    }

    /// <summary>The hypervisor's random number.</summary>
    public ref ulong Hypervisor => ref Words[1];

    /// <summary>That number has been written to the volume's header.</summary>
    public bool HasArrived
    {
        get => Words[2] != 0;
        set => Words[2] = value ? 1u : 0;
    }

    /// <summary>The number that the header had when the guest was last seen to run here; 0 if it never was.</summary>
    public ref ulong NewestSeen => ref Words[3];

    /// <summary>The generation of the volume's data that the guest knows; 0 if it was never served.</summary>
    public ref ulong Generation => ref Words[4];

    /// <summary>The owner of the lock under which the guest has last written; 0 if it never has.</summary>
    public ref ulong LockOwner => ref Words[5];

    private ulong* Words => (ulong*)area.Start;

    public void Dispose() => area.Dispose();
}
