using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;

namespace Storage.Reactor.Descriptors;

/// <summary>An eventfd that another process has sent, by which one of the two wakes the other.</summary>
public sealed unsafe class EventDescriptor : IDisposable
{
    private readonly SafeFileHandle _handle;
    private readonly int _descriptor;
    private ReadWatch? _watch;

    /// <summary>Takes the descriptor over, also if it throws.</summary>
    /// <exception cref="IOException">It is no eventfd. Anything else could block the loop, or wake it without end.
    /// </exception>
    public EventDescriptor(SafeFileHandle descriptor)
    {
        (_handle, _descriptor) = (descriptor, (int)descriptor.DangerousGetHandle());
        if (new FileInfo($"/proc/self/fd/{_descriptor}").LinkTarget != "anon_inode:[eventfd]")
        {
            descriptor.Dispose();
            throw new IOException("a descriptor for events is no eventfd");
        }
    }

    /// <summary>Wakes the other process.</summary>
    public void Signal()
    {
        ulong one = 1;
        _ = Libc.Write(_descriptor, &one, sizeof(ulong)); // fails only if the counter is full, which wakes it too
    }

    /// <summary>Calls back on a loop after each signal, and sometimes without one. To be called once.</summary>
    public void Watch(ReactorLoop loop, Action signalled)
    {
        _ = Libc.FileControl(_descriptor, Libc.SetFlags, Libc.EfdNonblock);
        _watch = new ReadWatch(loop, _handle, OnReady);
        _watch.Arm(many: true);

        void OnReady()
        {
            if (!_watch!.IsArmed)
            {
                ulong count;
                _ = Libc.Read(_descriptor, &count, sizeof(ulong));
                _watch.Arm(many: true);
            }

            signalled();
        }
    }

    /// <summary>Closes it; on the loop, if it is watched.</summary>
    public void Dispose() => ((IDisposable?)_watch ?? _handle).Dispose();
}
