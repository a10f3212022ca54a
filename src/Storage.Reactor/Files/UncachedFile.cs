using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Storage.Reactor.Files;

/// <summary>Reads a file or a device past the page cache, and so sees what the machine would find after a restart.
/// Blocking.</summary>
public sealed partial class UncachedFile : IDisposable
{
    /// <summary>The bytes that one request to the disk reads ahead.</summary>
    public const int WindowBytes = 1 << 20;

    private const int Alignment = 4096;
    private const int SeekEnd = 2;
    private const int ReadOnlyCloseOnExec = 0x80000;
    private static readonly int s_direct =
        RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x10000 : 0x4000;

    private readonly SafeFileHandle _file;
    private Memory<byte> _window;
    private long _at;
    private int _filled;

    /// <summary>Opens a file.</summary>
    /// <param name="path">The file.</param>
    /// <param name="usesCache">Reads through the page cache after all, to see whether that still has a sound copy. So
    /// does a file system that knows no direct I/O.</param>
    /// <exception cref="IoException">It cannot be opened.</exception>
    public UncachedFile(string path, bool usesCache = false)
    {
        int file = Open(path, ReadOnlyCloseOnExec | (usesCache ? 0 : s_direct));
        if (file < 0 && Marshal.GetLastPInvokeError() == IoError.InvalidArgument)
        {
            file = Open(path, ReadOnlyCloseOnExec);
        }

        _file =
            file >= 0
                ? new SafeFileHandle(file, ownsHandle: true)
                : throw new IoException(Marshal.GetLastPInvokeError(), $"cannot open {path}");
        Length = Seek(_file, 0, SeekEnd); // a device has no size in its inode
    }

    /// <summary>Its bytes when it was opened.</summary>
    public long Length { get; }

    /// <summary>Reads a whole file from the disk.</summary>
    /// <exception cref="IOException">The disk refuses.</exception>
    public static byte[] ReadAll(string path)
    {
        using var file = new UncachedFile(path);
        return file.Read(0, checked((int)file.Length)).ToArray();
    }

    /// <summary>Writes what the page cache has of a file to the disk again, in place. Nothing is made worse if the
    /// cache has lost a page meanwhile, or a crash comes between.</summary>
    /// <exception cref="IOException">The disk refuses.</exception>
    /// <exception cref="UnauthorizedAccessException">The file is not this user's.</exception>
    public static void RewriteFromCache(string path)
    {
        using SafeFileHandle file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        byte[] piece = new byte[WindowBytes];
        long at = 0;
        for (int length; (length = RandomAccess.Read(file, piece, at)) > 0; at += length)
        {
            RandomAccess.Write(file, piece.AsSpan(0, length), at);
        }

        RandomAccess.FlushToDisk(file);
    }

    /// <summary>Reads a range, which is valid until the next call.</summary>
    /// <exception cref="IOException">The disk refuses, or the file ends before the range does.</exception>
    public ReadOnlySpan<byte> Read(long offset, int length)
    {
        if (offset < 0 || offset + length > Length)
        {
            throw new EndOfStreamException($"it has {Length} bytes, and {length} are needed from byte {offset} on");
        }

        if (offset < _at || offset + length > _at + _filled)
        {
            Fill(offset / Alignment * Alignment, offset + length);
        }

        return _window.Span.Slice((int)(offset - _at), length);
    }

    /// <inheritdoc/>
    public void Dispose() => _file.Dispose();

    private void Fill(long from, long end)
    {
        long wanted = Math.Min(Math.Max(WindowBytes, end - from), Length - from);
        int bytes = checked((int)((wanted + Alignment - 1) / Alignment * Alignment));
        if (_window.Length < bytes)
        {
            byte[] memory = GC.AllocateUninitializedArray<byte>(bytes + Alignment, pinned: true);
            int skip = (int)(-Marshal.UnsafeAddrOfPinnedArrayElement(memory, 0) & (Alignment - 1));
            _window = memory.AsMemory(skip, bytes);
        }

        for ((_at, _filled) = (from, 0); _at + _filled < end; )
        {
            int read = RandomAccess.Read(_file, _window.Span[_filled..bytes], _at + _filled);
            _filled += read > 0 ? read : throw new EndOfStreamException($"it ends at byte {_at + _filled}");
        }
    }

    [LibraryImport("libc", EntryPoint = "lseek")]
    private static partial long Seek(SafeFileHandle file, long offset, int origin);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);
}
