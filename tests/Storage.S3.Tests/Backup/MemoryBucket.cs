using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Storage.Backup;

namespace Storage.Backup.Tests;

/// <summary>A bucket in memory that others use at the same time, and that may fail.</summary>
internal sealed class MemoryBucket : IBucket
{
    private readonly Random? _random;
    private int _writesLeft = int.MaxValue;

    /// <param name="seed">Of the pauses before and after each request; null for none.</param>
    public MemoryBucket(int? seed = null) => _random = seed is null ? null : new Random(seed.Value);

    public ConcurrentDictionary<string, byte[]> Objects { get; } = new(StringComparer.Ordinal);

    /// <summary>Names that were written, in order.</summary>
    public ConcurrentQueue<string> Written { get; } = new();

    /// <summary>Runs once, after the next read has found its answer and before the reader gets it.</summary>
    public Func<Task>? AfterNextRead { get; set; }

    /// <summary>How old every object is by the store's clock; null for a store that tells no times.</summary>
    public TimeSpan? Age { get; set; }

    /// <summary>Lets so many more chunks be written; those after them fail.</summary>
    public void FailAfter(int chunks) => _writesLeft = chunks;

    public async Task<byte[]?> TryReadAsync(string name, CancellationToken cancellation)
    {
        await PauseAsync(cancellation);
        byte[]? content = Objects.GetValueOrDefault(name);
        if (AfterNextRead is { } action)
        {
            AfterNextRead = null;
            await action();
        }

        return content;
    }

    public Task<StoreDates> ReadDatesAsync(string name, CancellationToken cancellation) =>
        Task.FromResult(new StoreDates(DateTimeOffset.UnixEpoch + Age, DateTimeOffset.UnixEpoch));

    public async Task WriteAsync(string name, byte[] content, CancellationToken cancellation)
    {
        await PauseAsync(cancellation);
        if (name.StartsWith(ChunkName.Folder, StringComparison.Ordinal) && Interlocked.Decrement(ref _writesLeft) < 0)
        {
            throw new BackupException("the bucket cannot be reached");
        }

        Objects[name] = content;
        Written.Enqueue(name);
        await PauseAsync(cancellation);
    }

    public async Task<bool> TryCreateAsync(string name, byte[] content, CancellationToken cancellation)
    {
        await PauseAsync(cancellation);
        return Objects.TryAdd(name, content);
    }

    public async Task RemoveAsync(string name, CancellationToken cancellation)
    {
        await PauseAsync(cancellation);
        Objects.TryRemove(name, out _);
    }

    public async IAsyncEnumerable<string> ListAsync(
        string prefix,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await PauseAsync(cancellation);
        foreach (string name in Objects.Keys.Where(name => name.StartsWith(prefix, StringComparison.Ordinal)).Order())
        {
            yield return name;
        }
    }

    private async Task PauseAsync(CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        if (_random is not null)
        {
            int turns;
            lock (_random)
            {
                turns = _random.Next(20);
            }

            for (int i = 0; i < turns; i++)
            {
                await Task.Yield();
            }
        }
    }
}
