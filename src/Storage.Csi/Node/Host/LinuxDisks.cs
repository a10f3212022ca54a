using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Machine;
using Storage.Reactor;

namespace Storage.Csi.Node;

/// <summary>Reads devices directly, and makes their views of loop devices.</summary>
internal sealed unsafe partial class LinuxDisks : IDisks
{
    public const int Block = 4096;
    private const int LongestRead = 1 << 20;

    /// <summary>Reads a device's first <see cref="Block"/> bytes, past the kernel's cache. Blocking.</summary>
    public static byte[] ReadFirstBlock(string device)
    {
        byte[] first = new byte[Block];
        Scan(device, 0, Block, bytes => bytes.TryCopyTo(first));
        return first;
    }

    /// <summary>Runs a program to its end. Blocking.</summary>
    /// <returns>What it has printed.</returns>
    /// <exception cref="IOException">It is missing, or has failed.</exception>
    public static string Run(string program, params string[] arguments) =>
        TryRun(program, arguments) is var result && result.ExitCode == 0
            ? result.Output
            : throw new IOException($"{program} {string.Join(' ', arguments)} failed: {result.Errors}");

    /// <summary>Runs a program to its end, whatever its exit code is. Blocking.</summary>
    /// <exception cref="IOException">It is missing.</exception>
    public static ToolResult TryRun(string program, params string[] arguments)
    {
        try
        {
            return SystemTool.TryRun(program, arguments);
        }
        catch (OperatorException e)
        {
            throw new IOException($"{e.Message}. A node needs e2fsprogs, xfsprogs, util-linux and mount.", e);
        }
    }

    public Task<bool> IsZeroAsync(string device, long offset, long length) =>
        Blocking.RunAsync(() => Scan(device, offset, length, bytes => !bytes.ContainsAnyExcept((byte)0)));

    public Task DropCacheAsync(string device) =>
        Blocking.RunAsync(() =>
        {
            const int FlushBuffers = 0x1261; // BLKFLSBUF
            using SafeFileHandle file = OpenDirectly(device);
            if (Control(file, FlushBuffers, 0) < 0)
            {
                throw new IoException(Marshal.GetLastPInvokeError(), $"cannot flush {device}");
            }
        });

    // The backing file's folder is not compared: it is lost when the container that made the view has ended. The
    // kubelet's own loop devices are backed by the published paths, which have other names.
    public string? FindView(string device) =>
        Directory
            .EnumerateDirectories("/sys/block", "loop*")
            .Where(loop =>
                Path.GetFileName(TryRead($"{loop}/loop/backing_file")) == Path.GetFileName(device)
                && TryRead($"{loop}/ro") == "1"
                && TryRead($"{loop}/loop/autoclear") == "0"
            )
            .Select(loop => $"/dev/{Path.GetFileName(loop)}")
            .FirstOrDefault();

    public Task<string> CreateViewAsync(string device, int blockSize) =>
        Blocking.RunAsync(() =>
            Run("losetup", "--find", "--show", "--read-only", "--direct-io=on", $"--sector-size={blockSize}", device)
        );

    public Task ResizeViewAsync(string view) => Blocking.RunAsync(() => Run("losetup", "--set-capacity", view));

    public Task RemoveViewAsync(string view) => Blocking.RunAsync(() => Run("losetup", "--detach", view));

    // The files of a loop device vanish when it is detached, also between opening and reading.
    private static string? TryRead(string path)
    {
        try
        {
            return File.Exists(path) ? File.ReadAllText(path).TrimEnd('\n') : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    // Returns whether the test holds for each piece of the range.
    private static bool Scan(string device, long offset, long length, Func<ReadOnlySpan<byte>, bool> test)
    {
        using SafeFileHandle file = OpenDirectly(device);
        long end = (offset + length + Block - 1) / Block * Block;
        byte* buffer = (byte*)NativeMemory.AlignedAlloc(LongestRead, Block);
        try
        {
            for (long at = offset / Block * Block; at < end; )
            {
                nint count = ReadAt(file, buffer, (nuint)Math.Min(LongestRead, end - at), at);
                if (count < 0 || (count == 0 && at < offset + length))
                {
                    int error = count < 0 ? Marshal.GetLastPInvokeError() : IoError.InputOutput;
                    throw new IoException(error, $"cannot read {device} at byte {at}");
                }

                if (!test(new ReadOnlySpan<byte>(buffer, (int)count)))
                {
                    return false;
                }

                at = count == 0 ? end : at + count;
            }

            return true;
        }
        finally
        {
            NativeMemory.AlignedFree(buffer);
        }
    }

    private static SafeFileHandle OpenDirectly(string device)
    {
        const int CloseOnExecute = 0x80000;
        int direct = RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x10000 : 0x4000; // O_DIRECT
        int file = Open(device, direct | CloseOnExecute, 0);
        return file >= 0
            ? new SafeFileHandle(file, ownsHandle: true)
            : throw new IoException(Marshal.GetLastPInvokeError(), $"cannot open {device}");
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags, int mode);

    [LibraryImport("libc", EntryPoint = "pread", SetLastError = true)]
    private static partial nint ReadAt(SafeFileHandle file, byte* buffer, nuint length, long offset);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Control(SafeFileHandle file, nuint request, nint argument);
}
