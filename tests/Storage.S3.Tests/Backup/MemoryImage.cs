using Storage.Backup;

namespace Storage.Backup.Tests;

/// <summary>A volume in memory that notes what has changed since its last backup.</summary>
internal sealed class MemoryImage(int size) : IVolumeImage
{
    public const int Block = 4096;

    private readonly HashSet<int> _changed = [];

    public byte[] Content { get; private set; } = new byte[size];

    public long Size => Content.Length;

    /// <summary>List only what has changed, not all that is there.</summary>
    public bool ListsChanges { get; set; }

    public void Write(int offset, byte[] data)
    {
        data.CopyTo(Content, offset);
        for (int block = offset / Block; block * Block < offset + data.Length; block++)
        {
            _changed.Add(block);
        }
    }

    /// <summary>What is cut off is gone, also after it has grown again; nobody says that it changed.</summary>
    public void Resize(int bytes)
    {
        byte[] content = Content;
        Array.Resize(ref content, bytes);
        Content = content;
    }

    public void ForgetChanges()
    {
        _changed.Clear();
        ListsChanges = true;
    }

    public Task<IReadOnlyList<(long Offset, long Length)>> ListAsync(
        long offset,
        long length,
        CancellationToken cancellation
    ) =>
        Task.FromResult<IReadOnlyList<(long, long)>>([
            .. Enumerable
                .Range((int)(offset / Block), (int)((length + Block - 1) / Block))
                .Where(block =>
                    ListsChanges
                        ? _changed.Contains(block)
                        : Content
                            .AsSpan(block * Block, Math.Min(Block, Content.Length - (block * Block)))
                            .ContainsAnyExcept((byte)0)
                )
                .Select(block => ((long)block * Block, Math.Min(Block, Size - ((long)block * Block)))),
        ]);

    public Task ReadAsync(long offset, Memory<byte> destination, CancellationToken cancellation)
    {
        Content.AsMemory((int)offset, destination.Length).CopyTo(destination);
        return Task.CompletedTask;
    }
}
