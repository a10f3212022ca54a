using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Storage.Reactor.Files;

/// <summary>Small files that are replaced whole. Blocking.</summary>
public static partial class WholeFile
{
    private const int CloseOnExecute = 0x80000;
    private const int OwnerOnly = 0b110_000_000;
    private const int ForAll = 0b110_100_100;

    /// <summary>Replaces a file: after a crash the old or the new content is there, after the call the new one. What
    /// root writes belongs to the folder's owner, so that daemons can read it.</summary>
    /// <param name="path">The file.</param>
    /// <param name="content">Its bytes.</param>
    /// <param name="ownerOnly">Nobody else may read it.</param>
    /// <exception cref="IOException">It cannot be written; the old content stays.</exception>
    public static void Replace(string path, ReadOnlySpan<byte> content, bool ownerOnly = false) =>
        Replace(path, content, ownerOnly ? OwnerOnly : ForAll, despiteUmask: false);

    /// <summary>Replaces a file as <see cref="Replace(string, ReadOnlySpan{byte}, bool)"/> does. Every user may read
    /// the new file, whatever the umask of this process is.</summary>
    /// <exception cref="IOException">It cannot be written; the old content stays.</exception>
    public static void Publish(string path, ReadOnlySpan<byte> content) =>
        Replace(path, content, ForAll, despiteUmask: true);

    private static void Replace(string path, ReadOnlySpan<byte> content, int mode, bool despiteUmask)
    {
        const int WriteNew = 0x1 | 0x40 | 0x80; // O_WRONLY, O_CREAT, O_EXCL: follows no link
        string folder = Path.GetDirectoryName(Path.GetFullPath(path))!;
        string temporary = $"{path}.{Guid.NewGuid():N}.new";
        try
        {
            using (SafeFileHandle file = Open(temporary, WriteNew, mode))
            {
                if (despiteUmask)
                {
                    Check(ChangeMode(file, mode), $"cannot let others read {path}");
                }

                if (Environment.IsPrivilegedProcess && FileStatus.Of(folder) is { User: > 0 } owner)
                {
                    Check(ChangeOwner(file, owner.User, owner.Group), $"cannot give {path} to its folder's owner");
                }

                RandomAccess.Write(file, content, 0);
                Check(Sync(file), $"cannot write {path}");
            }

            File.Move(temporary, path, overwrite: true);
        }
        finally
        {
            File.Delete(temporary);
        }

        SyncFolder(folder);
    }

    /// <summary>Makes the names in a folder durable.</summary>
    /// <param name="folder">The folder.</param>
    /// <exception cref="IOException">The disk fails.</exception>
    public static void SyncFolder(string folder)
    {
        using SafeFileHandle opened = Open(folder, 0, 0);
        Check(Sync(opened), $"cannot write {folder}");
    }

    /// <summary>Waits until no other caller, of whatever process, holds a folder.</summary>
    /// <param name="folder">The folder.</param>
    /// <returns>Lets it go; so does the end of the process.</returns>
    public static IDisposable Hold(string folder)
    {
        const int Exclusive = 2;
        SafeFileHandle opened = Open(folder, 0, 0);
        Check(Lock(opened, Exclusive), $"cannot lock {folder}");
        return opened;
    }

    private static SafeFileHandle Open(string path, int flags, int mode) =>
        new(Check(OpenFile(path, flags | CloseOnExecute, mode), $"cannot open {path}"), ownsHandle: true);

    private static int Check(int result, string what) =>
        result >= 0 ? result : throw new IoException(Marshal.GetLastPInvokeError(), what);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int OpenFile(string path, int flags, int mode);

    [LibraryImport("libc", EntryPoint = "fchown", SetLastError = true)]
    private static partial int ChangeOwner(SafeFileHandle file, uint user, uint group);

    [LibraryImport("libc", EntryPoint = "fchmod", SetLastError = true)]
    private static partial int ChangeMode(SafeFileHandle file, int mode);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int Sync(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    private static partial int Lock(SafeFileHandle file, int operation);
}
