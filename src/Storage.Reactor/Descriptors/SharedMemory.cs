using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;

namespace Storage.Reactor.Descriptors;

/// <summary>A range of a file in memory that another process has mapped too.</summary>
public sealed unsafe class SharedMemory : IDisposable
{
    private const int LeaveOutOfDumps = 16; // MADV_DONTDUMP

    private readonly nuint _mappedLength;
    private nint _mapped;

    /// <summary>Maps a range for reading and writing.</summary>
    /// <param name="file">The file, which stays the caller's.</param>
    /// <param name="offset">First byte, any alignment.</param>
    /// <param name="length">Bytes, above 0.</param>
    /// <exception cref="IOException">The file has no such range, or cannot be mapped.</exception>
    public SharedMemory(SafeFileHandle file, ulong offset, ulong length)
    {
        int descriptor = (int)file.DangerousGetHandle();
        long size = Libc.Seek(descriptor, 0, 2);
        if (length == 0 || size < 0 || offset > (ulong)size || length > (ulong)size - offset)
        {
            throw new IOException($"shared memory of {Math.Max(size, 0)} bytes has no {length} bytes at {offset}");
        }

        // The whole file is mapped, because one of huge pages can be cut only at their borders.
        _mappedLength = (nuint)size;
        _mapped = Libc.Mmap(0, _mappedLength, Libc.ProtReadWrite, Libc.MapShared, descriptor, 0);
        if (_mapped == -1)
        {
            throw new IoException(Libc.LastError, $"cannot map {size} bytes of shared memory");
        }

        _ = Libc.Advise((void*)_mapped, _mappedLength, LeaveOutOfDumps);
        Start = (byte*)_mapped + offset;
        Length = length;
    }

    /// <summary>The range's first byte; valid until disposal.</summary>
    public byte* Start { get; }

    /// <summary>The range's bytes.</summary>
    public ulong Length { get; }

    /// <summary>Makes a file of zeroes in memory, whose length nobody can change.</summary>
    /// <exception cref="IoException">The system gives none.</exception>
    public static SafeFileHandle CreateFile(long length) =>
        TryCreateFile(length, out int error) is >= 0 and var descriptor
            ? new SafeFileHandle(descriptor, ownsHandle: true)
            : throw new IoException(error, $"cannot make {length} bytes of shared memory");

    /// <summary>As <see cref="CreateFile"/>, but gives a bare descriptor, or -1 and the system's error.</summary>
    internal static int TryCreateFile(long length, out int error)
    {
        // The seals keep one process from taking memory away, which would kill the other at its next access.
        int descriptor = Libc.MemoryFile("storage", Libc.MemoryCloexec | Libc.MemoryAllowSealing);
        if (
            descriptor >= 0
            && Libc.Truncate(descriptor, length) == 0
            && Libc.FileControl(descriptor, Libc.AddSeals, Libc.SealShrink | Libc.SealGrow | Libc.SealSeal) == 0
        )
        {
            error = 0;
            return descriptor;
        }

        error = Libc.LastError;
        _ = Libc.Close(descriptor);
        return -1;
    }

    /// <summary>Unmaps it.</summary>
    public void Dispose()
    {
        if (_mapped != 0)
        {
            _ = Libc.Munmap(_mapped, _mappedLength);
            _mapped = 0;
        }
    }
}
