using System.Security.Cryptography;
using Storage.Invariants;

namespace Storage.S3.Authentication;

/// <summary>
/// The MD5 of one body. MD5 is slower than receiving, and one body's cannot be spread over cores. So the pieces of a
/// long body are hashed on another thread, in their order, while the next ones arrive.
/// </summary>
internal sealed class PayloadMd5 : IDisposable
{
    private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.MD5);
    private long _bytes;

    /// <summary>Ends when every piece given so far is hashed.</summary>
    internal Task Pending { get; private set; } = Task.CompletedTask;

    /// <summary>Hashes the next bytes on this thread. No piece may be pending.</summary>
    internal void Append(ReadOnlySpan<byte> data)
    {
        Invariant.Holds(Pending.IsCompleted);
        _bytes += data.Length;
        _hash.AppendData(data);
    }

    /// <summary>Hashes the next bytes on another thread. Until the task has ended, the caller leaves them as they are
    /// and does not dispose of this hash.</summary>
    internal Task AppendAsync(ReadOnlyMemory<byte> data)
    {
        _bytes += data.Length;
        return Pending = AppendAfterAsync(Pending, data);
    }

    /// <summary>Gives the digest. No piece may be pending.</summary>
    /// <param name="length">Bytes of the body, all of which must have been appended.</param>
    internal byte[] Finish(long length)
    {
        Invariant.Holds(Pending.IsCompletedSuccessfully && _bytes == length);
        return _hash.GetHashAndReset();
    }

    /// <inheritdoc/>
    public void Dispose() => _hash.Dispose();

    private async Task AppendAfterAsync(Task earlier, ReadOnlyMemory<byte> data)
    {
        await earlier.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        _hash.AppendData(data.Span);
    }
}
