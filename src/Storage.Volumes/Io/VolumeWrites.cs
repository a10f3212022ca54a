using System.Runtime.ExceptionServices;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>Writes to a volume, a bounded number at a time; what goes wrong is told at the next one, or in the
/// end.</summary>
public sealed class VolumeWrites
{
    private static readonly byte[] s_zeroes = new byte[OwnBlocks.BlockSize];

    private readonly Volume _volume;
    private readonly int _most;
    private readonly Queue<Task<ResultCode>> _underWay = new();
    private ResultCode _result;
    private ExceptionDispatchInfo? _failure;

    /// <summary>Begins to write.</summary>
    /// <param name="volume">The volume; it is <see cref="Volume.IsBulk"/> from now on.</param>
    /// <param name="most">Writes under way.</param>
    public VolumeWrites(Volume volume, int most)
    {
        (_volume, _most) = (volume, most);
        volume.IsBulk = true;
    }

    /// <summary>Writes a buffer's beginning; takes over the caller's reference on it. Blocks of zeroes are made
    /// holes.</summary>
    internal async ValueTask AddAsync(long offset, PageBuffer buffer, int length)
    {
        try
        {
            for (int at = 0, next; at < length; at = next)
            {
                bool isZero = IsZero(buffer, at, length);
                next = at;
                do
                {
                    next = Math.Min(length, next + OwnBlocks.BlockSize);
                } while (next < length && IsZero(buffer, next, length) == isZero);

                await AddAsync(
                    isZero
                        ? _volume.ZeroAsync(offset + at, next - at)
                        : _volume.WriteAsync(offset + at, buffer.Slice(at, next - at))
                );
            }
        }
        finally
        {
            buffer.Release();
        }
    }

    /// <summary>Makes a range zeroes.</summary>
    public ValueTask ZeroAsync(long offset, long length) => AddAsync(_volume.ZeroAsync(offset, length));

    /// <summary>Waits for all writes.</summary>
    public async ValueTask EndAsync()
    {
        while (_underWay.Count > 0)
        {
            await TakeAsync();
        }
    }

    /// <summary>Throws if a write has failed.</summary>
    public void ThrowIfFailed()
    {
        _failure?.Throw();
        if (_result != ResultCode.Ok)
        {
            throw new ObjectOperationException(_result, $"cannot write to volume {_volume.Info.Name}: {_result}");
        }
    }

    private static bool IsZero(PageBuffer buffer, int offset, int length)
    {
        int count = Math.Min(OwnBlocks.BlockSize, length - offset);
        return buffer.Span.Slice(offset, count).SequenceEqual(s_zeroes.AsSpan(0, count));
    }

    private async ValueTask AddAsync(ValueTask<ResultCode> write)
    {
        _underWay.Enqueue(write.AsTask());
        if (_underWay.Count > _most)
        {
            await TakeAsync();
            ThrowIfFailed();
        }
    }

    private async ValueTask TakeAsync()
    {
        try
        {
            ResultCode result = await _underWay.Dequeue();
            _result = _result == ResultCode.Ok ? result : _result;
        }
        catch (Exception e)
        {
            // Kept like a refusal: who notes how far it has come must not take this write for done.
            _failure ??= ExceptionDispatchInfo.Capture(e);
        }
    }
}
