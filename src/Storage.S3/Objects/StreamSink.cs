namespace Storage.S3.Objects;

/// <summary>Writes to a stream in small pieces of its own, so that a slow destination does not keep the memory that
/// requests wait for.</summary>
internal sealed class StreamSink(Stream destination, MemoryBudget memory) : IByteSink
{
    private readonly byte[] _piece = new byte[64 << 10];
    private Task _write = Task.CompletedTask;

    public async ValueTask ReadyAsync(CancellationToken cancellation) => await _write;

    public async ValueTask<int> TakeAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        await _write; // the last piece of the chunk before may still be in use
        long since = memory.Now;
        int taken = 0;
        while (taken < bytes.Length)
        {
            int count = Math.Min(_piece.Length, bytes.Length - taken);
            bytes.Slice(taken, count).CopyTo(_piece);
            taken += count;
            _write = destination.WriteAsync(_piece.AsMemory(0, count), cancellation).AsTask();
            if (!_write.IsCompleted && !await memory.WaitAsync(_write, since))
            {
                break;
            }

            await _write;
        }

        return taken;
    }
}
