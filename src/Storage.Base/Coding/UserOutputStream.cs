using System.Globalization;
using Microsoft.Win32.SafeHandles;

namespace Storage.Coding;

/// <summary>
/// The one writer of users' files. A regular file is written beside its name and replaced by <see cref="Commit"/>, so a
/// command that fails or is killed leaves it as it was. A file that the shell has opened is cut back to its old length
/// after a failure. Pipes and devices are written directly. The stream can seek only where skipped bytes read as
/// zeroes.
/// </summary>
public sealed class UserOutputStream : Stream
{
    private const int BufferBytes = 1 << 20;
    private const uint ForAll = 0b110_110_110;
    private const uint ForOwner = 0b110_000_000;

    private readonly string _name;
    private readonly FileStream _file;
    private readonly OpenFileStatus _status;
    private readonly long _oldLength;
    private Replacement? _replacement;
    private int? _inherited; // the descriptor, if the shell has opened the file
    private bool _mustEmpty;
    private bool _hasChanged;
    private bool _isOver;

    private UserOutputStream(string name, SafeFileHandle file)
    {
        _name = name;
        _status = OpenFile.StatusOf(file);
        _file = new FileStream(file, FileAccess.Write, BufferBytes);
        _oldLength = _status.Kind == FileKind.Regular ? _file.Length : 0;
    }

    /// <inheritdoc/>
    public override bool CanRead => false;

    /// <inheritdoc/>
    public override bool CanWrite => true;

    /// <inheritdoc/>
    public override bool CanSeek => _status is { Kind: FileKind.Regular, Appends: false } or { Kind: FileKind.Null };

    /// <inheritdoc/>
    public override long Length => _mustEmpty ? 0 : _file.Length;

    /// <inheritdoc/>
    public override long Position
    {
        get => _file.Position;
        set => Seek(value, SeekOrigin.Begin);
    }

    /// <summary>Opens an output, and changes nothing yet.</summary>
    /// <param name="path">A file, pipe or device; <c>-</c> for the standard output.</param>
    /// <param name="ownerOnly">Nobody else may read the file, whoever could read the old one.</param>
    /// <exception cref="IOException">It cannot be written, or is a mounted disk.</exception>
    public static UserOutputStream Open(string path, bool ownerOnly = false)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        if (DescriptorOf(path) is { } descriptor)
        {
            return new UserOutputStream(
                path == "-" ? "the standard output" : path,
                new SafeFileHandle(descriptor, false)
            )
            {
                _inherited = descriptor,
            };
        }

        SafeFileHandle? there = OpenFile.TryOpenToWrite(path);
        OpenFileStatus? old = there is null ? null : OpenFile.StatusOf(there);
        if (old is { Kind: not FileKind.Regular })
        {
            return new UserOutputStream(path, there!);
        }

        // The new file must not be open to more readers than the old one, not even while it is written.
        string target = FollowLinks(path);
        string folder = Path.GetDirectoryName(target)!;
        string temporary = Path.Combine(folder, $".storage-{Guid.NewGuid():N}.part");
        uint mode = old is null && !ownerOnly ? ForAll : ForOwner;
        SafeFileHandle? nameless = OpenFile.TryCreateNameless(folder, mode);
        if ((nameless ?? OpenFile.TryCreate(temporary, mode)) is { } fresh)
        {
            OpenFileStatus? wanted = ownerOnly && old is { } status ? status with { Permissions = ForOwner } : old;
            return new UserOutputStream(path, fresh)
            {
                _replacement = new Replacement(target, temporary, nameless is not null, there, wanted),
            };
        }

        // The user may write the file, but not its folder. The file stays until there is something to write.
        return there is null
            ? throw new IOException($"cannot write {path}: its folder is missing, full, or not yours to write in.")
            : new UserOutputStream(path, there) { _mustEmpty = true };
    }

    /// <summary>Writes a whole output.</summary>
    /// <param name="path">As for <see cref="Open"/>.</param>
    /// <param name="content">Its bytes.</param>
    /// <param name="ownerOnly">Nobody else may read the file.</param>
    /// <exception cref="IOException">It cannot be written.</exception>
    public static void WriteAll(string path, ReadOnlySpan<byte> content, bool ownerOnly = false)
    {
        using UserOutputStream output = Open(path, ownerOnly);
        output.ExpectRoom(content.Length);
        output.Write(content);
        output.Commit();
    }

    /// <summary>Writes a whole output as UTF-8.</summary>
    /// <exception cref="IOException">It cannot be written.</exception>
    public static void WriteAll(string path, string text) => WriteAll(path, System.Text.Encoding.UTF8.GetBytes(text));

    /// <summary>Refuses a disk that is too small, before any of it is overwritten.</summary>
    /// <exception cref="IOException">It is.</exception>
    public void ExpectRoom(long bytes)
    {
        if (
            _status.Kind == FileKind.BlockDevice
            && OpenFile.SizeOf(_file.SafeFileHandle) - Position is var room
            && room < bytes
        )
        {
            throw new IOException($"{_name} has room for {room} bytes, and {bytes} are to be written.");
        }
    }

    /// <summary>Makes what was written durable, and puts it in the old file's place.</summary>
    /// <exception cref="IOException">It cannot be written.</exception>
    public void Commit()
    {
        BeginChange();
        _file.Flush();

        // Asking for the handle moves its position behind our bytes, where the shell's next command writes.
        SafeFileHandle file = _file.SafeFileHandle;
        if (_status.Kind is FileKind.Regular or FileKind.BlockDevice)
        {
            OpenFile.Sync(file, _name);
        }

        _replacement?.Commit(file, _name);
        _isOver = true;
    }

    /// <inheritdoc/>
    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    /// <inheritdoc/>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        BeginChange();
        _file.Write(buffer);
    }

    /// <inheritdoc/>
    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    /// <inheritdoc/>
    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        BeginChange();
        return _file.WriteAsync(buffer, cancellationToken);
    }

    /// <inheritdoc/>
    public override void Flush() => _file.Flush();

    /// <inheritdoc/>
    public override Task FlushAsync(CancellationToken cancellationToken) => _file.FlushAsync(cancellationToken);

    /// <inheritdoc/>
    public override long Seek(long offset, SeekOrigin origin)
    {
        BeginChange();
        return CanSeek ? _file.Seek(offset, origin) : throw new NotSupportedException($"{_name} cannot seek");
    }

    /// <inheritdoc/>
    public override void SetLength(long value)
    {
        BeginChange();
        if (_status.Kind != FileKind.Null)
        {
            _file.SetLength(value);
        }
    }

    /// <inheritdoc/>
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    /// <summary>Closes the output. Without <see cref="Commit"/>, it takes back what can be taken back.</summary>
    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            try
            {
                Close(isFailed: !_isOver);
            }
            finally
            {
                _isOver = true;
                _replacement?.Dispose();
            }
        }

        base.Dispose(disposing);
    }

    // These names stand for what the shell has opened, perhaps to append to it.
    private static int? DescriptorOf(string path) =>
        path switch
        {
            "-" or "/dev/stdout" => 1,
            "/dev/stderr" => 2,
            _ when Path.GetDirectoryName(path) is "/dev/fd" or "/proc/self/fd"
                    && int.TryParse(
                        Path.GetFileName(path),
                        NumberStyles.None,
                        CultureInfo.InvariantCulture,
                        out int number
                    ) => number,
            _ => null,
        };

    // A link stays a link, also one whose file does not exist yet.
    private static string FollowLinks(string path) =>
        OpenFile.Resolve(path)
        ?? (
            new FileInfo(path).LinkTarget is null
                ? Path.GetFullPath(path)
                : File.ResolveLinkTarget(path, true)!.FullName
        );

    private void BeginChange()
    {
        if (_mustEmpty)
        {
            _file.SetLength(0);
        }

        (_mustEmpty, _hasChanged) = (false, true);
    }

    private void Close(bool isFailed)
    {
        try
        {
            _file.Dispose();
        }
        catch (IOException) when (isFailed)
        {
            // The buffer cannot be written either. The error that ended the command is the one to report.
        }

        if (isFailed && _hasChanged && _inherited is { } descriptor && _status.Kind == FileKind.Regular)
        {
            using var file = new SafeFileHandle(descriptor, ownsHandle: false);
            RandomAccess.SetLength(file, _oldLength);
        }
    }

    // A new file that takes an old one's place.
    private sealed class Replacement(
        string target,
        string temporary,
        bool isNameless,
        SafeFileHandle? old,
        OpenFileStatus? wanted
    ) : IDisposable
    {
        public void Commit(SafeFileHandle file, string name)
        {
            if (wanted is not { } status || OpenFile.TryTakeOver(file, status))
            {
                if (isNameless)
                {
                    OpenFile.Name(file, temporary);
                }

                if (OpenFile.TryRename(temporary, target))
                {
                    OpenFile.SyncFolder(Path.GetDirectoryName(target)!);
                    return;
                }
            }

            // The old file belongs to somebody else, or is mounted into a container: only its content can be replaced.
            Copy(file, old ?? throw new IOException($"cannot create {name}."));
            OpenFile.Sync(old, name);
        }

        public void Dispose()
        {
            old?.Dispose();
            File.Delete(temporary);
        }

        private static void Copy(SafeFileHandle from, SafeFileHandle to)
        {
            var buffer = new byte[BufferBytes];
            long length = RandomAccess.GetLength(from);
            RandomAccess.SetLength(to, 0);
            for (long at = 0; (at = OpenFile.FindData(from, at)) < length; )
            {
                int count = RandomAccess.Read(from, buffer, at);
                RandomAccess.Write(to, buffer.AsSpan(0, count), at);
                at += count;
            }

            RandomAccess.SetLength(to, length);
        }
    }
}
