using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>A file or device that mkfs writes to: the store's <c>block</c> or its <c>journal</c>. Blocking.</summary>
internal sealed class FormatTarget : IDisposable
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly string _name;
    private readonly bool _isNew;

    /// <summary>Opens a file or what a link leads to; makes an empty file if nothing is there.</summary>
    /// <exception cref="IOException">The link leads nowhere, or the device is in use.</exception>
    public FormatTarget(string path)
    {
        FileSystemInfo? target = new FileInfo(path).LinkTarget is null
            ? null
            : System.IO.File.ResolveLinkTarget(path, returnFinalTarget: true);
        if (target is { Exists: false })
        {
            throw new IOException($"{path} leads to {target.FullName}, which does not exist");
        }

        File = BlockFile.Open(path, create: true);
        _name = target?.FullName ?? path;
        _isNew = File.Length == 0 && target is null;
    }

    /// <summary>The open file or device.</summary>
    public BlockFile File { get; }

    /// <summary>Refuses a disk or a file with known content.</summary>
    /// <param name="page">Memory to read into.</param>
    /// <param name="exceptJournalOf">A store whose journal may be overwritten.</param>
    /// <exception cref="DiskNotEmptyException">Says what the content is.</exception>
    public void RequireEmpty(PageBuffer page, Guid? exceptJournalOf = null)
    {
        if (
            FindContent(page) is { } content
            && (exceptJournalOf is null || JournalLabel.Find(page.Span)?.Store != exceptJournalOf)
        )
        {
            throw new DiskNotEmptyException($"{_name} holds {content}, which would be lost");
        }
    }

    /// <summary>Refuses a device that is too small. A file can grow.</summary>
    /// <exception cref="IOException">The device has fewer bytes.</exception>
    public void RequireLength(long bytes)
    {
        if (File.Length < bytes && File.IsDevice)
        {
            throw new IOException($"{_name} has {File.Length} bytes, {bytes} are asked for");
        }
    }

    /// <summary>Makes a file at least so long.</summary>
    public void Lengthen(long bytes)
    {
        if (File.Length < bytes)
        {
            File.Allocate(bytes);
        }
    }

    /// <summary>Deletes the file if the constructor has made it.</summary>
    public void RemoveIfNew()
    {
        if (_isNew)
        {
            System.IO.File.Delete(File.Path);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => File.Dispose();

    private string? FindContent(PageBuffer page)
    {
        int start = (int)Math.Min(DiskContent.StartBytes, File.Length / BlockSize * BlockSize);
        if (start == 0)
        {
            return null;
        }

        DeviceResult.Check(File.Read(0, page.Slice(0, start)), start, "look at what is on the disk");
        int end = File.Length >= DiskContent.StartBytes + DiskContent.EndBytes ? DiskContent.EndBytes : 0;
        if (end > 0)
        {
            // Direct reads are whole blocks; a disk may end between two, with its last sectors.
            DeviceResult.Check(
                File.Read((File.Length / BlockSize * BlockSize) - end, page.Slice(start, end)),
                end,
                "look at what is on the disk"
            );
        }

        return DiskContent.Describe(page.Span[..start], page.Span.Slice(start, end));
    }
}
