using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.Ublk;

/// <summary>The only queue of a device, through <c>/dev/ublkcN</c>. The driver accepts its commands from one thread
/// only, and lets a new server in only after that thread has ended. So a channel lasts as long as its process.
/// </summary>
internal sealed unsafe class UblkChannel : IUblkChannel
{
    private readonly ReactorLoop _loop;
    private readonly SafeFileHandle _device;
    private readonly UblkDescriptor* _descriptors;
    private readonly Completion[] _completions;

    /// <summary>Opens a device's queue.</summary>
    /// <exception cref="IoException">Another server has it open.</exception>
    public UblkChannel(ReactorLoop loop, int number, int depth)
    {
        (_loop, Depth) = (loop, depth);
        _device = UblkCalls.Open($"/dev/ublkc{number}");
        _descriptors = (UblkDescriptor*)UblkCalls.MapForReading(_device, depth * sizeof(UblkDescriptor));
        _completions = [.. Enumerable.Range(0, depth).Select(tag => new Completion(this, tag))];
    }

    public int Depth { get; }

    public Action<int, int>? Completed { get; set; }

    public UblkDescriptor DescriptorOf(int tag) => _descriptors[tag];

    public void Submit(UblkCommand command, int tag, int result, nint address)
    {
        var argument = new UblkIoArgument(Queue: 0, (ushort)tag, result, address);
        _loop.Command(
            (int)_device.DangerousGetHandle(),
            (uint)command,
            MemoryMarshal.AsBytes(new ReadOnlySpan<UblkIoArgument>(in argument)),
            _completions[tag]
        );
    }

    private sealed class Completion(UblkChannel channel, int tag) : IoCompletion
    {
        protected override void OnCompleted(int result, uint flags) => channel.Completed!(tag, result);
    }
}
